"""Checks that the database fits the hosts, and sizes etcd's write-ahead log (docs/capacity.md).

The data volume must hold two copies of the database and the log.
"""

import math

from etcd_aws_cluster.api.backup_limits import MAX_REPLAYED_BYTES, REPLAY_LIMIT

from .flag_values import whole_number
from .model import KEY_PREFIX, Settings

_MIB = 1024**2
_SYSTEM_GIB = 4
_USABLE_SHARE = 0.97
_JOURNAL_MIB = 64
"""ext4 without reserved blocks leaves at least _USABLE_SHARE of a volume, minus its journal. A test checks this."""
_MIN_LOG_MIB = 512
_LOG_FILE_MIB = 64
_SPARE_LOG_MIB = 3 * _LOG_FILE_MIB
"""Three log files of 64 MB each: the first and the last file are partly used, and etcd preallocates the next."""
_MAX_REQUEST_BYTES = 1536 * 1024
"""etcd's default."""
_MAX_ENTRIES = 10_000
"""The default of ``--snapshot-count`` since etcd 3.6. Earlier versions keep 100,000, and hold them in memory too."""
_MAX_RETENTION_HOURS = 72
"""A weekly maintenance window, or a deployment with a new image, replaces the members."""
_HOST_MEMORY_GIB = {"m7g.medium": 4, "t4g.small": 2}
"""The default instance type, and a trial's. Synthesis cannot look up the memory of other types."""
_SPARE_MEMORY_GIB = 1


def data_volume_setting(settings: Settings) -> str | None:
    """Return the name of the setting that sizes the volume with etcd's data, or None if no setting does."""
    if settings.attach:
        return None
    return {"root": "volume_gib", "ebs": "data_volume_gib"}.get(settings.data_volume)


def usable_mib(volume_gib: int) -> int:
    """Return the space that the file system leaves for files."""
    return int(volume_gib * 1024 * _USABLE_SHARE) - _JOURNAL_MIB


def min_safe_volume_gib(settings: Settings) -> int:
    """Return the smallest volume that has room for etcd's files and for the file system's overhead."""
    needed_mib = _reserved_mib(settings) + _MIN_LOG_MIB + _JOURNAL_MIB
    return math.ceil(needed_mib / _USABLE_SHARE / 1024)


def min_accepted_volume_gib(settings: Settings) -> int:
    """Return the smallest volume size that validation accepts.

    Unlike ``min_safe_volume_gib``, this ignores the file system's overhead. A stricter limit would refuse the settings
    of stacks that are already deployed.
    """
    return math.ceil((_reserved_mib(settings) + _MIN_LOG_MIB) / 1024)


def volume_warning(settings: Settings) -> str | None:
    """Return a warning if the volume is accepted, but is too small after the file system's overhead."""
    key = data_volume_setting(settings)
    if key is None:  # the volume's size is unknown
        return None
    size_gib = getattr(settings, key)
    if size_gib >= min_safe_volume_gib(settings):
        return None
    return (
        f"{KEY_PREFIX}{key}={size_gib} leaves too little space for etcd's log and two copies of "
        f"a full database ({KEY_PREFIX}quota_mib={settings.quota_mib}). Defragmentation copies the database, "
        f"so it could fill the volume. Set {KEY_PREFIX}{key} to at least {min_safe_volume_gib(settings)}."
    )


def retention_warning(settings: Settings) -> str | None:
    """Return a warning if members may be replaced before their first compaction."""
    hours = settings.compaction_retention_hours
    if hours <= _MAX_RETENTION_HOURS:
        return None
    return (
        f"{KEY_PREFIX}compaction_retention_hours={hours}: etcd compacts only after its leader has run for "
        "that many hours. If deployments or the maintenance window replace the members sooner, etcd never "
        f"compacts, and the database fills up. Set at most {_MAX_RETENTION_HOURS}, and use "
        f"{KEY_PREFIX}continuous_backup for a longer history (docs/capacity.md)."
    )


def continuous_backup_warning(settings: Settings) -> str | None:
    """Return a warning if the database may outgrow the size up to which the continuous backup can be restored."""
    max_quota_mib = MAX_REPLAYED_BYTES // _MIB
    if not settings.continuous_backup or settings.quota_mib <= max_quota_mib:
        return None
    return (
        f"{KEY_PREFIX}quota_mib={settings.quota_mib} lets the database grow beyond {REPLAY_LIMIT}. The continuous "
        "backup of such a database may not be restorable, and a restore then loses the writes since the last snapshot. "
        f"Keep the database smaller, or disable {KEY_PREFIX}continuous_backup (docs/backups.md#limits)."
    )


def memory_warning(settings: Settings) -> str | None:
    """Return a warning if a raised quota lets the database outgrow the memory that a host needs to restore it."""
    memory_gib = _HOST_MEMORY_GIB.get(settings.instance_type)
    if settings.attach or memory_gib is None:  # the hosts' memory is unknown
        return None

    is_quota_raised = settings.quota_mib > Settings.model_fields["quota_mib"].default
    needed_gib = math.ceil(settings.quota_mib / 1024) + _SPARE_MEMORY_GIB
    if not is_quota_raised or needed_gib <= memory_gib:
        return None
    return (
        f"{KEY_PREFIX}quota_mib={settings.quota_mib} lets the database outgrow the {memory_gib} GiB of memory of "
        f"{settings.instance_type}. A restore, or a start after a stop, may then time out in every attempt. Set "
        f"{KEY_PREFIX}instance_type to a type with at least {needed_gib} GiB, plus memory for the key index "
        "(docs/capacity.md#memory)."
    )


def snapshot_count(settings: Settings) -> int:
    """Return a ``--snapshot-count`` with which etcd's log fits the volume, even if every entry has the maximum size.

    That flag is the number of write-ahead log entries after which etcd may discard old ones. It is not about backups.
    """
    max_count = _entries_that_fit(settings)
    if max_count is None:  # the volume's size is unknown
        return _MAX_ENTRIES
    return min(max_count, _MAX_ENTRIES)


def log_warning(settings: Settings) -> str | None:
    """Return a warning if the user's own ``--snapshot-count`` lets etcd's write-ahead log fill the volume."""
    count = whole_number(settings.etcd_flag_values.get("snapshot-count", ""))
    max_count = _entries_that_fit(settings)
    if not count or max_count is None:  # the flag is not set, or the volume's size is unknown
        return None
    if count <= max_count:
        return None
    return (
        f"{KEY_PREFIX}etcd_flags has --snapshot-count={count}, so etcd keeps that many requests in its "
        f"write-ahead log. But the volume ({KEY_PREFIX}{data_volume_setting(settings)}) has room for only "
        f"{max_count} requests of the maximum size, so large writes can fill the volumes of all members at "
        "once. Lower the count, or enlarge the volume."
    )


def log_files_warning(settings: Settings) -> str | None:
    """Return a warning if the user's own ``--max-wals`` keeps more files of the write-ahead log than fit the volume."""
    count = whole_number(settings.etcd_flag_values.get("max-wals", ""))
    log_mib = _log_mib(settings)
    if count is None or log_mib is None:  # the flag is not set, or the volume's size is unknown
        return None
    max_count = log_mib // _LOG_FILE_MIB - 1  # etcd preallocates one more file
    if count <= max_count:
        return None
    return (
        f"{KEY_PREFIX}etcd_flags has --max-wals={count}, so etcd keeps that many files of {_LOG_FILE_MIB} MB in its "
        f"write-ahead log. But the volume ({KEY_PREFIX}{data_volume_setting(settings)}) has room for only "
        f"{max_count}, so the volumes of all members can fill up at once. Lower the count, or enlarge the volume."
    )


def _entries_that_fit(settings: Settings) -> int | None:
    """Return how many log entries of the maximum size fit the volume, or None if its size is unknown."""
    log_mib = _log_mib(settings)
    if log_mib is None:
        return None

    entries_mib = log_mib - _SPARE_LOG_MIB  # the log's files are partly empty
    request_bytes = whole_number(settings.etcd_flag_values.get("max-request-bytes", "")) or _MAX_REQUEST_BYTES
    return max(1, entries_mib * _MIB // request_bytes)


def _log_mib(settings: Settings) -> int | None:
    """Return the space for etcd's log, or None if the volume's size is unknown."""
    key = data_volume_setting(settings)
    if key is None:
        # Either the group is attached, or the volume is an instance store, which is large enough (at least 59 GB).
        return None

    free_mib = usable_mib(getattr(settings, key)) - _reserved_mib(settings)
    # The log gets its minimum size even on a volume that is too small, because a shorter log would make etcd slow.
    # volume_warning reports such a volume.
    return max(free_mib, _MIN_LOG_MIB)


def _reserved_mib(settings: Settings) -> int:
    """Return the space on the data volume that is not available for etcd's log."""
    reserved_mib = 2 * settings.quota_mib  # defragmentation and restores copy the database
    if settings.data_volume == "root":
        reserved_mib += _SYSTEM_GIB * 1024
    return reserved_mib

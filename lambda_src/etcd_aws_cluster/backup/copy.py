"""Which snapshots S3 replicates to ``etcd:backup_copy``, and how far that copy is behind."""

from collections.abc import Collection, Iterable

from ..api.alarms import COPY_ALARM_S
from ..api.backup_operations import Operation, StoreChanges, TakeSnapshotIfDue
from ..api.payloads import CopyLag
from ..api.snapshots import DAILY, FINAL, HOURLY, MANUAL, NAMED
from ..buckets.metadata import SnapshotInfo

_COMPLETED = ("COMPLETED", "COMPLETE")


def copied_kinds(operation: Operation) -> Collection[str]:
    """Return the kinds of snapshots that this invocation tags for replication.

    Runs that start every minute do not tag their hourly snapshots, which would cause sixty times the traffic.
    """
    is_quick_snapshot = isinstance(operation, TakeSnapshotIfDue) and operation.is_quick
    if is_quick_snapshot or isinstance(operation, StoreChanges):
        return DAILY, MANUAL, FINAL
    return DAILY, MANUAL, FINAL, HOURLY, NAMED


def has_copy(info: SnapshotInfo) -> bool:
    """Whether a snapshot is replicated, or about to be. A failed replication does not count: S3 never retries it."""
    return info.replication in {"PENDING", *_COMPLETED}


def measure_lag(snapshots: Iterable[SnapshotInfo], now: float) -> CopyLag:
    """Return how far S3's replication lags behind these snapshots, which are ordered newest first."""
    behind_s = seconds_behind(snapshots, now)
    return CopyLag(behind_s=behind_s, missing_since=round(now - behind_s))


def seconds_behind(snapshots: Iterable[SnapshotInfo], now: float) -> float:
    """Return the age of the oldest snapshot after the last replicated one, or 0 if the newest one is replicated.

    Args:
        snapshots: Newest first. Each costs a request, so reading stops once the lag is enough to fire the alarm.
    """
    behind_s = 0.0
    for snapshot in snapshots:
        if snapshot.replication in _COMPLETED or behind_s >= COPY_ALARM_S:
            break
        behind_s = now - snapshot.taken_at
    return behind_s

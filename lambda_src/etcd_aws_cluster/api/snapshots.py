"""The kinds of snapshots in the bucket, their names, and which one an operator means."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from datetime import datetime

from .payloads import Selection, Snapshot

HOURLY, DAILY, MANUAL = "hourly.db", "daily.db", "manual.db"
"""Each kind of snapshot has one key in the versioned bucket. Old versions expire, but the newest one never does."""

FINAL = "last.db"
"""Taken before the group becomes empty. No other kind has this key, so the one that the record names never expires."""

REPLACED = "replaced.db"
"""Data that is probably wrong. A restore uses it only if an operator names it."""

IMPORTED = "imported.db"
"""Accepted by ``etcd-aws restore --from``. Its metadata ``IMPORTED_FROM`` names the source."""
OWNER, IMPORTED_FROM, UPLOAD = "owner", "imported-from", "upload-id"

ASSEMBLED = "assembled.db"
"""Made for one restore: a snapshot with changes, or an import that is not yet accepted. It is never listed."""

KEPT_DAYS = {HOURLY: 2, DAILY: 35, MANUAL: 35, REPLACED: 35, FINAL: 35, ASSEMBLED: 35, IMPORTED: 35}
"""Days for which a snapshot is kept after the next one of its kind. The newest one never expires."""

COPY_TAG = ("copy", "true")
"""S3 replicates the snapshots with this tag to ``etcd:backup_copy``."""


class NoSuchSnapshotError(LookupError):
    """No snapshot fits what the operator has asked for, or several do."""


def name_of(snapshot: Snapshot) -> str:
    """Return the name by which ``etcd-aws restore`` takes exactly this snapshot."""
    return f"{snapshot['key']}@{snapshot['time']}"


def seconds_of(snapshot: Snapshot) -> int:
    """Return when a snapshot was taken, in epoch seconds."""
    return int(datetime.fromisoformat(snapshot["time"]).timestamp())


def choose(
    snapshots: Sequence[Snapshot], wanted: Selection, is_own: Callable[[Snapshot], bool]
) -> tuple[Snapshot, bool]:
    """Return the snapshot that is meant, and whether the operator has named exactly this one.

    Replaced data, and a snapshot that is not the cluster's own, are chosen only if they are named.

    Args:
        snapshots: The newest is the first.
    """
    until, key = wanted.get("until", math.inf), wanted.get("key")
    named = [
        each
        for each in snapshots
        if key in {None, each["key"]} and (each["version"] == wanted.get("version") or seconds_of(each) == until)
        if key or wanted.get("has_seconds") or is_own(each)  # 03:00 does not name what others store at 03:00:00
    ]
    if len(named) > 1:
        is_enough = len({each["key"] for each in named}) == len(named)
        names = (name_of(each) if is_enough else f"{each['key']}@{each['version']}" for each in named)
        raise NoSuchSnapshotError(f"several snapshots have this time. Name one of them: {', '.join(names)}")
    if named:
        return named[0], True
    earlier = [] if key else [each for each in snapshots if seconds_of(each) <= until and each["key"] != REPLACED]
    if found := next(filter(is_own, earlier), None):
        return found, False
    others = f". To restore one of another origin, name it, such as {name_of(earlier[0])}" if earlier else ""
    which = "such snapshot" if key else "snapshot of this cluster" + " from before that time" * ("until" in wanted)
    raise NoSuchSnapshotError(f"there is no {which}{others}")

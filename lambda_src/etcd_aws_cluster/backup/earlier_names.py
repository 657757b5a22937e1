"""Saves the snapshots that 0.20.0 has named from expiry, by copying each to a key of its own.

Each manual snapshot does this first, and then reports in its metadata that nothing is left to copy. An upgrade takes
such a snapshot. If the cluster was stopped then, or the copies have failed, a scheduled run takes it.

A new snapshot has to follow the copies, because 0.20.0's command imports a bucket's last object as its newest data.
"""

import time
from collections.abc import Callable
from typing import NamedTuple

from ..api.named_snapshots import EARLIER_NAMES
from ..buckets.named import NamedSnapshots
from ..buckets.snapshots import SnapshotBucket
from ..core.errors import ClusterError
from ..runtime.telemetry import logger

_SHARE_OF_TIME = 1 / 3
"""No copy begins after this part of the remaining time, because the snapshot needs time too."""


class Progress(NamedTuple):
    """What an attempt has achieved.

    Attributes:
        is_complete: Whether every earlier name has had a copy.
        needs_snapshot: Whether there are copies that no manual snapshot follows yet.
    """

    is_complete: bool
    needs_snapshot: bool


def keep_earlier_names(backups: SnapshotBucket, can_take_snapshot: Callable[[], bool]) -> bool:
    """Copy the snapshots with an earlier name. A failure is logged, and left to the next attempt.

    If none is left, the bucket's next manual snapshot reports that.

    Returns:
        Whether the caller has to take a manual snapshot now.
    """
    try:
        progress = _copy_all(backups, can_take_snapshot)
    except ClusterError:
        logger.exception("the names of the manual snapshots cannot be read, so these snapshots may still expire")
        return False

    if progress.is_complete:
        backups.labels = {**backups.labels, EARLIER_NAMES: "kept"}
    return progress.needs_snapshot


def _copy_all(backups: SnapshotBucket, can_take_snapshot: Callable[[], bool]) -> Progress:
    began = time.monotonic()
    deadline = began + (backups.deadline - began) * _SHARE_OF_TIME
    named = NamedSnapshots(backups)
    names = named.earlier()
    uncopied = named.uncopied(names)

    copy_count = 0
    for snapshot, name, _ in reversed(uncopied):  # the oldest expires first
        try:
            if time.monotonic() > deadline or not can_take_snapshot():
                break
            named.keep(snapshot, name)
        except ClusterError:
            logger.exception("this named snapshot was not copied, so it still expires", extra=snapshot)
        else:
            copy_count += 1

    is_complete = copy_count == len(uncopied)
    # After an earlier attempt, only the snapshot may be missing.
    return Progress(is_complete, needs_snapshot=copy_count > 0 or (is_complete and bool(names)))

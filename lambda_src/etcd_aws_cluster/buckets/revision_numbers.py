"""Decides in which snapshots a revision has today's meaning. This module does no I/O.

A restored cluster continues above the revisions of the cluster before it. But a cluster that starts empty counts from
1 again, so the same number names other data in all earlier snapshots.
"""

from collections.abc import Iterable, Iterator
from itertools import chain

from ..core.stored.record import ClusterRecord
from ..core.stored.revisions import has_started_empty
from .metadata import SnapshotInfo


def since_empty_start(newest_first: Iterable[SnapshotInfo]) -> Iterator[SnapshotInfo]:
    """Yield snapshots, and stop after the last cluster that started empty."""
    first_cluster = None
    for info in newest_first:
        if first_cluster not in {None, info.cluster}:
            return
        if has_started_empty(info.revision):
            first_cluster = info.cluster
        yield info


def ambiguity(
    record: ClusterRecord | None, newest_first: Iterator[SnapshotInfo], oldest_first: Iterator[SnapshotInfo]
) -> str | None:
    """Return why the revisions of a cluster that started empty can have two meanings, and the remedy, or None.

    Each snapshot costs a request, so the iterators are read only as far as necessary.
    """
    newest = next(newest_first, None)
    if newest is None:
        return None

    current_cluster = newest.cluster
    if record and record.cluster_id is not None:
        current_cluster = f"{record.cluster_id:x}"
        restore = record.restore_progress
        is_known_to_be_restored = restore is not None and restore.generation == record.generation
        if current_cluster != newest.cluster and not is_known_to_be_restored:
            return (
                "the current cluster has no snapshot yet, and may have started empty. Take a snapshot with etcd-aws "
                "backup, and try again. Or choose a backup by its time or its name"
            )

    last_empty = next((info for info in chain([newest], newest_first) if has_started_empty(info.revision)), None)
    if last_empty is None or last_empty.cluster == current_cluster:
        return None
    if next(oldest_first, last_empty).cluster != last_empty.cluster:
        # No snapshot says which backup the current cluster has restored.
        return (
            "the cluster has started empty, and was then restored or started, with data from before or after that. "
            "Choose a backup by its time or its name"
        )
    return None

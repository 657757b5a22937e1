"""Decides in which snapshots a revision has today's meaning. This module does no I/O.

A restored cluster continues above the revisions of the cluster before it. But a cluster that starts empty counts from
1 again, so the same number names other data in all earlier snapshots.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ..core.stored.record import ClusterRecord
from ..core.stored.revisions import has_started_empty
from .metadata import SnapshotInfo


def since_empty_start(newest_first: Iterable[SnapshotInfo]) -> Iterator[SnapshotInfo]:
    """Yield the snapshots with a known revision, back to those of the last cluster that started empty."""
    first_cluster = None
    for info in newest_first:
        if not info.revision:
            continue
        if first_cluster not in {None, info.cluster}:
            return
        if has_started_empty(info.revision):
            first_cluster = info.cluster
        yield info


def may_have_reused(record: ClusterRecord | None, revision: int, newest: SnapshotInfo) -> bool:
    """Whether the record's cluster has no snapshot yet, and may have started empty and written this revision again."""
    if record is None or record.cluster_id is None or newest.cluster == f"{record.cluster_id:x}":
        return False

    restore = record.restore_progress
    is_known_to_be_restored = restore is not None and restore.generation == record.generation
    return has_started_empty(revision) and not is_known_to_be_restored

"""Reports whether the running cluster began with a snapshot's data, or empty.

The record cannot tell: an empty cluster inherits ``restored_at`` and ``recovered_at`` from the one before it.
"""

from datetime import timedelta

from ..core.observation.view import View
from ..core.rules.lost_cluster import is_recent_recovery
from ..core.stored.record import ClusterRecord
from ..core.stored.revisions import first_revision
from ..core.stored.stage import has_cluster

_RESTORE_OR_START_SHOWN_FOR = timedelta(days=1)


def recent_restore_or_start(view: View) -> float | None:
    """Return when a restore or a start created the running cluster, or None unless one is known to have recently."""
    record = view.stored.record
    if not has_cluster(record) or not record.restored_at or _is_from_empty_start(view, record) is not False:
        return None

    is_recent = view.observed_at - record.created_at < _RESTORE_OR_START_SHOWN_FOR.total_seconds()
    return record.created_at if is_recent else None


def recent_recovery(view: View) -> float | None:
    """Return when the controller automatically restored a lost cluster, or None if it has not done so recently."""
    record = view.stored.record
    if record and is_recent_recovery(view, record) and not has_restarted_empty(view):
        return record.recovered_at
    return None


def has_restarted_empty(view: View) -> bool:
    """Whether the running cluster is known to have begun empty, although it is not the first generation."""
    record = view.stored.record
    return has_cluster(record) and record.generation > 1 and bool(_is_from_empty_start(view, record))


def _is_from_empty_start(view: View, record: ClusterRecord) -> bool | None:
    """Whether the revision is below the lowest at which a restore could have started it. None if it is unknown."""
    revision = max((status.revision or 0 for status in view.statuses), default=0)
    return revision < first_revision(record.created_at, lead=0) if revision else None

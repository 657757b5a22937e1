"""Requests a snapshot as soon as a cluster has formed on restored data.

Until that snapshot exists, the newest backup has the replaced data, and an automatic restore finds no snapshot of this
cluster. The backup schedule also notices a new cluster, but much later if the database is large or the interval fixed.
"""

from collections.abc import Callable
from dataclasses import dataclass

from ...core.observation.view import View
from ...core.stored.record import ClusterRecord
from ...core.stored.stage import has_cluster, is_forming


@dataclass(kw_only=True)
class FirstSnapshot:
    """Background task. It makes one attempt for each new cluster, and the schedule is the fallback.

    Attributes:
        request: Starts an extra run of the backup schedule.
        may_begin: Whether the users are set up. After an import, the backup function cannot log in until they are.
    """

    request: Callable[[], None]
    may_begin: Callable[[View], bool]
    _previous: ClusterRecord | None = None

    def run(self, view: View) -> None:
        """Request a snapshot if a new cluster has replaced an earlier one since the previous call."""
        record = view.stored.record
        if record is None:
            return
        is_due = self._previous is not None and _has_replaced(self._previous, record)
        if is_due and not self.may_begin(view):
            return  # etcd's users are not set up yet. _previous is kept, so the snapshot is still due in the next call

        self._previous = record
        if is_due:
            self.request()


def _has_replaced(previous: ClusterRecord, record: ClusterRecord) -> bool:
    """Whether, since the previous record, a cluster has formed that replaces an earlier cluster of the same group."""
    if not has_cluster(record) or record.group_arn != previous.group_arn:
        return False

    was_forming_from_snapshot = is_forming(previous) and previous.next_snapshot is not None
    # A quick formation can begin and end between two observations. Then only the generation shows it.
    is_later_generation = record.generation > previous.generation
    # Generations begin at 1 again if the parameters were deleted.
    is_later_restore = record.restored_at > previous.restored_at and record.created_at > previous.created_at
    return was_forming_from_snapshot or is_later_generation or is_later_restore

"""Keeps the watch that reads the changes from overloading a member."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from ...core.errors import EtcdError

if TYPE_CHECKING:
    from ...buckets.changes import ChangeBucket
    from ...core.facts.model import MemberStatus
    from ...etcd.client import EtcdClient

MAX_BYTES = 128 * 1024**2
"""A member needs more than twice as much memory as the changes that it sends."""
_LARGE_WRITE_BYTES = 2048
_SMALL_TOTAL_BYTES = 16 * 1024**2
_STATE = "written"


class WriteEstimate(NamedTuple):
    """What is known about the changes since the last segment, before they are read.

    Attributes:
        max_bytes: An upper limit for their size.
        mean_bytes: The mean size of a put or a deletion; None if it is unknown.
    """

    max_bytes: float
    mean_bytes: float | None

    @property
    def needs_fragments(self) -> bool:
        """Whether to ask etcd to split its watch responses into fragments: only for a lot of data in large writes.

        Fragments save the member from holding a second copy of what it sends. But they are slow for many small events:
        100,000 take minutes, because etcd's ``sendFragments`` measures the fragment again for each event that it adds.
        """
        # The mean size alone is no guide, because deleting a prefix counts as one write but can cause many events.
        if self.max_bytes <= _SMALL_TOTAL_BYTES:
            return False
        return self.mean_bytes is None or self.mean_bytes >= _LARGE_WRITE_BYTES


class WriteCounters:
    """The members' write counters, now and when the last segment was stored.

    The growth of the database does not show how much was written, because compactions hide it. But each member counts
    all writes since its start, so one member that has not restarted is enough.
    """

    def __init__(self, etcd: EtcdClient, statuses: Sequence[MemberStatus], changes: ChangeBucket) -> None:
        """Read from each healthy member how many bytes and writes it has processed since its start."""
        self._changes = changes
        healthy = [status for status in statuses if status.is_linearizable]
        self._database_bytes = max(status.used_bytes or status.database_bytes or 0 for status in healthy)
        self._bytes: dict[str, float] = {}
        self._writes: dict[str, float] = {}
        for member in healthy:
            with suppress(EtcdError):
                metrics = etcd.read_metrics(member.endpoint)
                # A restart resets the counters. It also changes the lineage, so the new process gets a new key.
                process = f"{member.member_id or 0:x}-{metrics.lineage}"
                self._bytes[process] = metrics.written_bytes
                self._writes[process] = metrics.writes

    def since_last_segment(self) -> WriteEstimate:
        """Estimate how much was written to etcd since ``store`` last saved the counters."""
        state = self._changes.read_state(_STATE)
        written_bytes = _increase(self._bytes, state)
        if written_bytes is None:  # no counter can be compared, so assume that the whole database was written
            return WriteEstimate(max_bytes=self._database_bytes, mean_bytes=None)

        write_count = _increase(self._writes, state.get("writes", {}))
        mean_bytes = written_bytes / write_count if write_count else None
        return WriteEstimate(max_bytes=min(self._database_bytes, written_bytes), mean_bytes=mean_bytes)

    def store(self) -> None:
        """Save the counters in S3 for the next run to compare with. Call this after the changes have been stored."""
        if self._bytes:  # if no member has reported its counters, keep the earlier ones
            self._changes.write_state(_STATE, {**self._bytes, "writes": self._writes})


def _increase(counts: Mapping[str, float], earlier: Mapping[str, float]) -> float | None:
    """Return the largest increase of any etcd process's counter, or None if no process has an earlier count."""
    increases = [count - earlier[process] for process, count in counts.items() if process in earlier]
    return max(increases, default=None)


def has_same_lineage(etcd: EtcdClient, endpoint: str, lineage: str) -> bool:
    """Whether a member still responds with the same lineage, an ID that changes if the member restarts."""
    try:
        return etcd.read_metrics(endpoint).lineage == lineage
    except EtcdError:
        return False

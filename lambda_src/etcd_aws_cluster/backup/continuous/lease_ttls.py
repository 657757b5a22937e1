"""Finds the TTLs of the leases in a run's changes. A watch event has only the lease's ID."""

from collections.abc import Collection, Generator, Mapping
from contextlib import closing
from typing import TYPE_CHECKING

from ...etcd.leases import granted_ttls

if TYPE_CHECKING:
    from ...etcd.client import EtcdClient


class LeaseTtls:
    """The TTLs that the current run and the previous run have used.

    A lease's TTL never changes, so a registry that rewrites its keys each minute needs no requests for its old leases.
    But a client can grant an ended lease's ID again, with another TTL. So a TTL is forgotten after a run without it.
    """

    def __init__(self) -> None:
        self._cluster_id: str | None = None
        self._previous: dict[int, int] = {}
        self._current: dict[int, int] = {}

    def begin_run(self, cluster_id: str) -> None:
        """Keep only the TTLs of the last run, whether it has succeeded or not, and none of another cluster."""
        self._previous = self._current if cluster_id == self._cluster_id else {}
        self._current = {}
        self._cluster_id = cluster_id

    def recall(self, leases: Collection[int]) -> Mapping[int, int]:
        """Return the TTLs of those leases that the previous run has used, and keep them for the next run."""
        ttls = {lease: self._previous[lease] for lease in leases if lease in self._previous}
        self._current.update(ttls)
        return ttls

    def unknown(self, leases: Collection[int]) -> list[int]:
        """Return the leases for which this run has no TTL yet."""
        return [lease for lease in leases if lease not in self._current]

    def request(self, etcd: EtcdClient, endpoint: str, leases: Collection[int]) -> Generator[Mapping[int, int]]:
        """Request the TTLs, and yield one mapping for each lease. It is empty if the lease no longer exists."""
        with closing(granted_ttls(etcd, endpoint, leases)) as responses:
            for lease, ttl in responses:
                ttls = {lease: ttl} if ttl else {}
                self._current.update(ttls)
                yield ttls


LEASE_TTLS = LeaseTtls()
"""Lambda usually keeps the process from one run to the next."""

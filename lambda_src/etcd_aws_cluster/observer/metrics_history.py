"""Derives what a member did recently from its counters, which etcd accumulates from the member's start."""

from collections.abc import Collection
from dataclasses import replace
from typing import NamedTuple

from ..api.metrics import SLOW_SYNC_S
from ..core.facts.model import MemberMetrics, MemberStatus

MIN_INTERVAL_S = 30
"""Runs can follow each other closely, and a shorter interval would have too few samples."""
_MAX_INTERVAL_S = 300
"""A longer interval does not describe the present."""
_MAX_SLOW_S_PER_READING = 60
"""One long stall can raise the mean of a whole interval, so a long interval counts no more than the usual one."""


class _Reading(NamedTuple):
    at: float
    metrics: MemberMetrics
    slow_for_s: float = 0


class MetricsHistory:
    """Keeps up to two earlier readings of each member. Lambda nearly always keeps them from one run to the next."""

    def __init__(self) -> None:
        self._readings: dict[str, list[_Reading]] = {}  # by endpoint, oldest first

    def add(self, endpoint: str, metrics: MemberMetrics, now: float) -> None:
        """Keep a reading for later comparisons, unless it follows the previous one too closely."""
        usable = [
            reading
            for reading in self._readings.get(endpoint, ())
            if metrics.continues(reading.metrics) and now - reading.at <= _MAX_INTERVAL_S
        ]
        if not usable:
            usable = [_Reading(now, metrics)]
        elif now - usable[-1].at >= MIN_INTERVAL_S:
            previous = usable[-1]
            usable = [previous, _Reading(now, metrics, _slow_for_s(metrics, previous, now))]
        self._readings[endpoint] = usable

    def keep_only(self, endpoints: Collection[str]) -> None:
        """Forget the members that no longer exist."""
        self._readings = {endpoint: kept for endpoint, kept in self._readings.items() if endpoint in endpoints}

    def describe(self, status: MemberStatus, metrics: MemberMetrics) -> MemberStatus:
        """Return the status with the reading that was added last, and with what has changed since the one before."""
        status = replace(status, metrics=metrics, started_at=metrics.started_at)
        if status.quota_bytes is None and metrics.quota_bytes:
            status = replace(status, quota_bytes=metrics.quota_bytes)
        readings = self._readings[status.endpoint]
        if len(readings) == 1:
            return status

        status = replace(status, slow_for_s=readings[-1].slow_for_s)
        earlier = readings[0].metrics
        has_failed_writes = metrics.failed_proposals > earlier.failed_proposals
        # The status can be newer than the metrics.
        has_committed = max(metrics.committed_index, status.raft_index) > earlier.committed_index
        return replace(
            status, recent_sync_s=_mean_sync_s(metrics, earlier), is_stalled=has_failed_writes and not has_committed
        )


def _slow_for_s(metrics: MemberMetrics, previous: _Reading, now: float) -> float:
    sync_s = _mean_sync_s(metrics, previous.metrics)
    if sync_s is None:
        return previous.slow_for_s  # an idle disk has proved nothing
    if sync_s <= SLOW_SYNC_S:
        return 0
    return previous.slow_for_s + min(now - previous.at, _MAX_SLOW_S_PER_READING)


def _mean_sync_s(metrics: MemberMetrics, earlier: MemberMetrics) -> float | None:
    syncs = metrics.wal_syncs - earlier.wal_syncs
    if syncs == 0:
        return None
    return (metrics.wal_sync_total_s - earlier.wal_sync_total_s) / syncs

"""Reads the members' metrics once per run, and shares them among the tasks that need them."""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from ...core.model import MemberMetrics
from ...core.ports import EtcdApi
from ...core.view import View

Consumer = Callable[[View, Mapping[str, MemberMetrics]], None]
"""Receives the metrics of the healthy voters, by endpoint."""


_CLOCK_TOLERANCE_S = 0.1
"""A run's start time is computed from two clocks, so it varies slightly. Start times this close are the same run."""


class MetricsReader:
    """Background task that reads the metrics of all healthy voters once per run, and passes them to each consumer."""

    def __init__(self, etcd: EtcdApi, consumers: Sequence[Consumer]) -> None:
        self._etcd = etcd
        self._consumers = consumers
        self._run_began_at = 0.0

    def run(self, view: View) -> None:
        """Read the healthy voters' metrics and pass them to each consumer, at most once per run of the controller."""
        # A run is identified by its start time. That time is computed from two clocks, so it varies slightly.
        run_began_at = view.observed_at - view.run_age_s
        is_same_run = run_began_at - self._run_began_at < _CLOCK_TOLERANCE_S
        if is_same_run:
            return
        self._run_began_at = run_began_at

        endpoints = [status.endpoint for status in view.statuses if status.is_linearizable]
        with ThreadPoolExecutor(max(1, len(endpoints))) as pool:
            readings = pool.map(self._etcd.read_metrics, endpoints)
            metrics = dict(zip(endpoints, readings, strict=True))

        for consumer in self._consumers:
            consumer(view, metrics)

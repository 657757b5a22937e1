"""Passes the members' metrics to the tasks that need them, once per run."""

from collections.abc import Callable, Mapping, Sequence

from ...core.errors import EtcdError
from ...core.facts.model import MemberMetrics
from ...core.observation.view import View

Consumer = Callable[[View, Mapping[str, MemberMetrics]], None]
"""Receives the metrics of the running members, by endpoint."""


_CLOCK_TOLERANCE_S = 0.1
"""A run's start time is computed from two clocks, so it varies slightly. Start times this close are the same run."""


class MetricsReader:
    """Background task that passes the metrics of a run's first observation to each consumer."""

    def __init__(self, consumers: Sequence[Consumer]) -> None:
        self._consumers = consumers
        self._run_began_at = 0.0

    def run(self, view: View) -> None:
        """Call each consumer, at most once per run of the controller.

        Raises:
            EtcdError: The metrics of a healthy voter are missing, so the alarms that depend on them cannot fire.
        """
        run_began_at = view.observed_at - view.run_age_s
        is_same_run = run_began_at - self._run_began_at < _CLOCK_TOLERANCE_S
        if is_same_run:
            return
        self._run_began_at = run_began_at

        metrics = {status.endpoint: status.metrics for status in view.statuses if status.metrics}
        for consumer in self._consumers:
            consumer(view, metrics)

        unread = [status.endpoint for status in view.statuses if status.is_linearizable and not status.metrics]
        if unread:
            raise EtcdError(f"GET /metrics failed at {', '.join(unread)}")

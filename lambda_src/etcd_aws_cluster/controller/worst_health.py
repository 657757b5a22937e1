"""The worst health that a run has observed.

A run keeps observing until a failed member is back. Its last observation alone would hide nearly every short failure.
"""

from collections.abc import Callable, Mapping

from ..api.metrics import Metric
from ..core.metrics import DEFAULT_QUOTA_BYTES, measure
from ..core.observation.view import View
from ..core.rules.actions import Decision

_WORSE_OF: Mapping[Metric, Callable[[float, float], float]] = {
    Metric.QUORUM_LOST: max,
    Metric.QUORUM_AT_RISK: max,
    Metric.HAS_LEADER: min,
    Metric.HEALTHY_VOTERS: min,
    Metric.FAILURE_TOLERANCE: min,
}
_ELECTION_S = 5
"""A shorter time without a quorum is an election. Two of them in three minutes must not page anybody."""


class WorstHealth:
    """Collects the worst value of each of the quorum's metrics during one run."""

    def __init__(self) -> None:
        self._values: Mapping[Metric, float] = {}
        self._quorum_lost_at: float | None = None

    def note(self, view: View, decision: Decision) -> None:
        """Take an observation into account."""
        values = measure(view, decision, quota_bytes=DEFAULT_QUOTA_BYTES)
        if values[Metric.QUORUM_LOST]:
            self._quorum_lost_at = self._quorum_lost_at or view.observed_at
            if view.observed_at - self._quorum_lost_at < _ELECTION_S:
                return
        else:
            self._quorum_lost_at = None
        self._values = self.combined_with({metric: value for metric, value in values.items() if metric in _WORSE_OF})

    def combined_with(self, values: Mapping[Metric, float]) -> Mapping[Metric, float]:
        """Return these metrics, with the run's earlier values where those were worse."""
        worst = {metric: _WORSE_OF[metric](value, values.get(metric, value)) for metric, value in self._values.items()}
        return {**values, **worst}

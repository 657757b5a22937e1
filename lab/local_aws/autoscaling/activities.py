"""A group's launches, as DescribeScalingActivities reports them. Sources: tests/support/scaling_activities.py."""

from collections import deque
from dataclasses import dataclass, field
from typing import Final

_MAX_KEPT: Final = 100
ABANDONED: Final = "Instance failed to complete user's Lifecycle Action: Lifecycle Action with token {} was abandoned"
_TERMINATED: Final = "Instance became unhealthy while waiting for instance to be in InService state. Termination Reason"


@dataclass
class Launch:
    """One scaling activity."""

    started_at: float
    status: str
    message: str | None = None


@dataclass
class Launches:
    """The running launches by instance ID, and the latest finished ones."""

    _running: dict[str, Launch] = field(default_factory=dict)
    _finished: deque[Launch] = field(default_factory=lambda: deque(maxlen=_MAX_KEPT))

    def begin(self, instance_id: str, now: float) -> None:
        """Record that EC2 has accepted a launch."""
        self._running[instance_id] = Launch(now, "PreInService")

    def fail(self, message: str, now: float) -> None:
        """Record that EC2 has refused a launch."""
        self._finished.append(Launch(now, "Failed", message))

    def cancel(self, termination_reason: str, now: float) -> None:
        """Record that EC2 has accepted a launch, and has terminated the instance at once."""
        self._finished.append(Launch(now, "Cancelled", f"{_TERMINATED}: {termination_reason}"))

    def hold(self, instance_id: str) -> None:
        """Record that a lifecycle hook holds the instance, if its launch is still running."""
        if launch := self._running.get(instance_id):
            launch.status = "MidLifecycleAction"

    def finish(self, instance_id: str, status: str, message: str | None = None) -> None:
        """Record the outcome of the instance's launch, if that is still running."""
        if launch := self._running.pop(instance_id, None):
            self._finished.append(Launch(launch.started_at, status, message))

    def newest_first(self) -> list[Launch]:
        """Return the launches in AWS's order, in which running ones come before finished ones."""
        finished = sorted(self._finished, key=lambda launch: launch.started_at)
        return [*reversed(self._running.values()), *reversed(finished)]

"""What the controller remembers within one run."""

from collections import Counter
from dataclasses import dataclass, field, replace

from ..core.facts.model import Instance, InstanceId, LifecycleAction, Result
from ..core.observation.view import View


@dataclass(slots=True)
class RunMemory:
    """What this run has done. AWS may not show it yet.

    Attributes:
        failed: Lifecycle actions whose completion failed. They are left alone until AWS has been read again.
        given_up: Lifecycle actions whose completion failed too often. They are left to the next run.
        failures: How often the completion of each lifecycle action failed.
        unhealthy: Instances that the group was told to replace.
        failed_changes: How many changes have failed at each endpoint.
        longest_wait_s: The longest wait of a launching instance or a learner in this run.
        requested_attempt: The attempt for which this run has requested a final snapshot.
    """

    completed: set[LifecycleAction] = field(default_factory=set)
    failed: set[LifecycleAction] = field(default_factory=set)
    given_up: set[LifecycleAction] = field(default_factory=set)
    failures: Counter[LifecycleAction] = field(default_factory=Counter)
    abandoned: set[InstanceId] = field(default_factory=set)
    unhealthy: set[InstanceId] = field(default_factory=set)
    failed_changes: Counter[str] = field(default_factory=Counter)
    transfer_failed: bool = False
    longest_wait_s: float = 0.0
    requested_attempt: int = 0
    has_changed_corrupt_alarm: bool = False

    def record_completion(self, action: LifecycleAction, result: Result) -> None:
        """Remember that Auto Scaling has accepted the result of a lifecycle action."""
        self.completed.add(action)
        if result is Result.ABANDON:
            instance_id, _ = action
            self.abandoned.add(instance_id)

    def record_failed_completion(self, action: LifecycleAction, max_attempts: int) -> None:
        """Postpone a lifecycle action until the next read of AWS or, after its last attempt, until the next run."""
        self.failures[action] += 1
        if self.failures[action] < max_attempts:
            self.failed.add(action)
        else:
            self.given_up.add(action)

    def allow_completion_retries(self) -> None:
        """Let the planner see the failed lifecycle actions again, because AWS has just been read."""
        self.failed.clear()

    def add_to(self, view: View) -> View:
        """Return the view, updated with what this run of the controller has done, which AWS may not show yet."""
        instances = tuple(self._with_marked_health(instance) for instance in view.group.instances)
        return replace(
            view,
            group=replace(view.group, instances=instances),
            # A lifecycle action whose completion failed counts as completed, so its retry waits for the next AWS read.
            completed=frozenset(self.completed | self.failed | self.given_up),
            has_hooks_to_retry=bool(self.failed),
            abandoned=frozenset(self.abandoned),
            transfer_failed=self.transfer_failed,  # a transfer of leadership
            requested_attempt=self.requested_attempt,
            has_changed_corrupt_alarm=self.has_changed_corrupt_alarm,
        )

    def _with_marked_health(self, instance: Instance) -> Instance:
        """Return the instance as unhealthy if this run has told Auto Scaling so, which AWS may not show yet."""
        if instance.instance_id in self.unhealthy:
            return replace(instance, is_healthy_in_group=False)
        return instance

"""What the controller remembers within one run."""

from collections import Counter
from dataclasses import dataclass, field, replace

from ..core.facts.model import Instance, InstanceId, LifecycleAction, Result
from ..core.observation.view import ThisRun, View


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

    def record_marked_unhealthy(self, instance_id: InstanceId) -> None:
        """Remember that the group was told to replace an instance."""
        self.unhealthy.add(instance_id)

    def record_termination(self, instance_id: InstanceId) -> None:
        """Remember that an instance is terminating now, as after an abandoned launch."""
        self.abandoned.add(instance_id)

    def record_snapshot_request(self, attempt: int) -> None:
        """Remember the request for a final snapshot, so that this run does not request the same attempt again."""
        self.requested_attempt = attempt

    def record_corrupt_alarm_change(self) -> None:
        """Remember an attempt to raise or disarm a corruption alarm, so that this run raises none afterwards."""
        self.has_changed_corrupt_alarm = True

    def record_failed_change(self, endpoint: str) -> None:
        """Count a change that has failed at a member, so that the next attempt goes to another member."""
        self.failed_changes[endpoint] += 1

    def record_failed_transfer(self) -> None:
        """Remember that a transfer of leadership has failed, so that the rules can continue without it."""
        self.transfer_failed = True

    def allow_completion_retries(self) -> None:
        """Let the planner see the failed lifecycle actions again, because AWS has just been read."""
        self.failed.clear()

    def add_to(self, view: View) -> View:
        """Return the view, updated with what this run of the controller has done, which AWS may not show yet."""
        instances = tuple(self._with_marked_health(instance) for instance in view.group.instances)
        this_run = ThisRun(
            attempted_hooks=frozenset(self.completed | self.failed | self.given_up),
            has_hooks_to_retry=bool(self.failed),
            abandoned=frozenset(self.abandoned),
            transfer_failed=self.transfer_failed,
            requested_attempt=self.requested_attempt,
            has_changed_corrupt_alarm=self.has_changed_corrupt_alarm,
        )
        return replace(view, group=replace(view.group, instances=instances), this_run=this_run)

    def _with_marked_health(self, instance: Instance) -> Instance:
        """Return the instance as unhealthy if this run has told Auto Scaling so, which AWS may not show yet."""
        if instance.instance_id in self.unhealthy:
            return replace(instance, is_healthy_in_group=False)
        return instance

"""Builds the decision that releases an instance from a lifecycle hook."""

from ..facts.model import Instance, Result, Transition
from . import actions
from .actions import Act, Reason

_FAILURES_TO_JOIN = frozenset(
    {
        Reason.INSTANCE_TERMINATED,
        Reason.LEARNER_OVERDUE,
        Reason.LAUNCH_STOPPED,
        Reason.FOREIGN_CLUSTER,
        Reason.UNRESPONSIVE,
        Reason.HOST_FAILED,
    }
)
"""The reasons for which the instance itself is at fault. A restore or a stop also abandons healthy launches."""


def complete_hook(instance: Instance, transition: Transition, result: Result, reason: Reason) -> Act:
    """Return the decision to complete an instance's lifecycle action."""
    has_failed_to_join = reason in _FAILURES_TO_JOIN
    return Act(
        action=actions.CompleteLifecycleAction(instance.instance_id, transition, result, has_failed_to_join),
        reason=reason,
        detail=f"{instance.instance_id} in {instance.lifecycle_raw}",
    )

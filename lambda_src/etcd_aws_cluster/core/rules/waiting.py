"""The last rule: if no other rule has anything to do, it reports what the cluster is waiting for."""

from ..facts.model import Transition
from ..observation.grace import kept_unread_instances
from ..observation.leaving import must_stay
from ..observation.view import FormedCluster
from .actions import Decision, Reason, Refuse, Wait


def wait_until_settled(cluster: FormedCluster) -> Decision | None:
    """Wait while a voter is leaving, unresponsive or missing, or while an instance waits at a lifecycle hook."""
    if cluster.view.out_of_reach and not cluster.stored_record.unresponsive_since:
        return Wait(reason=Reason.CONTROLLER_CUT_OFF, detail=", ".join(sorted(cluster.view.out_of_reach)))

    voters = cluster.membership.voters
    held = [str(voter) for voter in voters if must_stay(cluster.view, cluster.policy, cluster.membership, voter)]
    if held and cluster.view.group.desired > 0:
        return Refuse(reason=Reason.NO_REPLACEMENT, detail=", ".join(held))

    leaving = [str(voter) for voter in voters if cluster.is_leaving(voter)]
    if leaving:
        return Wait(reason=Reason.REPLACEMENT_EXPECTED, detail=", ".join(leaving))

    unhealthy = _describe_unhealthy_instances(cluster)
    if unhealthy:
        return Wait(reason=Reason.GRACE_PERIOD, detail=", ".join(unhealthy))

    missing_count = max(cluster.view.group.desired - len(cluster.staying_voters()), 0)
    has_waiting_instances = any(cluster.view.waiting(transition) for transition in Transition)
    if missing_count > 0 or has_waiting_instances:
        return Wait(reason=Reason.VOTERS_MISSING, detail=f"{missing_count} missing")
    return None


def _describe_unhealthy_instances(cluster: FormedCluster) -> list[str]:
    """Name each instance without a healthy voter, and why it is kept if that is for longer than the grace period."""
    unread = kept_unread_instances(cluster.view, cluster.policy, cluster.stored_record)
    return [
        *(instance_id for instance_id in cluster.stored_record.unresponsive_since if instance_id not in unread),
        *(f"{instance_id} (never read, so it gets two hours)" for instance_id in unread),
        *(f"{instance_id} (overloaded, so it is kept)" for instance_id in sorted(cluster.view.overloaded)),
    ]

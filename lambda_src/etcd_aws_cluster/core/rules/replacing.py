"""How a dead host is replaced. ``planner.py`` has the order of these rules.

The controller launches no instance itself. It marks the dead host's instance unhealthy, and Auto Scaling replaces it:

- If etcd stops responding, ``replace_unresponsive_instances`` does that after a grace period
  (``observation/grace.py``). The voter is removed when its instance reaches the terminate hook (``leaving.py``), or by
  ``remove_voter_to_replace`` if the replacement launches first.
- If EC2 has terminated the instance, there is no grace period. ``remove_members_of_terminated_instances`` removes the
  member, and ``replace_terminated_instances`` marks the instance.

The replacement joins like any new instance (``joining.py``). ``restarting_members.py`` and ``failing_members.py``
replace voters that are faulty, but not dead.
"""

from datetime import UTC, datetime

from ..facts.model import Instance, Lifecycle, Member, MemberId, Result, Transition
from ..observation.grace import is_grace_over
from ..observation.restarts import has_restarted_often
from ..observation.view import FormedCluster
from . import actions, leadership
from .actions import Act, Decision, Reason, Wait
from .hooks import complete_hook
from .removal import remove_first_safe, remove_if_safe


def replace_unresponsive_instances(cluster: FormedCluster) -> Decision | None:
    """Mark an instance unhealthy after its grace period, so that the group replaces it.

    If its member runs but knows no leader, move the leadership once before that. The member may have lost only its
    connection to the leader, and then a replacement in the same zone could not join.
    """
    decision = _replace_after_grace_period(cluster)
    match decision:
        case Act(action=actions.MarkUnhealthy(instance_id), reason=Reason.UNRESPONSIVE):
            return leadership.postpone_replacement(cluster, instance_id) or decision
        case _:
            return decision


def _replace_after_grace_period(cluster: FormedCluster) -> Decision | None:
    """Make the group replace an instance that has had no healthy voter for the whole grace period."""
    for instance_id, since in cluster.desired_record.unresponsive_since.items():
        instance = cluster.view.group.find(instance_id)
        if instance is None or not _has_exceeded_grace(cluster, instance):
            continue
        if not instance.is_healthy_in_group:
            continue
        if _waits_for_its_turn(cluster, instance):
            return Wait(reason=Reason.ONE_AT_A_TIME, detail=f"before {instance_id} is replaced")

        reason = _reason_to_replace(cluster, instance)
        # The group ignores an instance's health until it is in service, so a launch has to be abandoned instead.
        if cluster.view.is_waiting(instance, Transition.LAUNCHING):
            return complete_hook(instance, Transition.LAUNCHING, Result.ABANDON, reason)
        if instance.lifecycle is Lifecycle.IN_SERVICE:
            detail = f"{instance_id} since {datetime.fromtimestamp(since, UTC):%H:%M:%S} UTC"
            return Act(action=actions.MarkUnhealthy(instance_id), reason=reason, detail=detail)
    return None


def remove_members_of_terminated_instances(cluster: FormedCluster) -> Decision | None:
    """Remove the members of terminated instances, starting with a member whose peer URL a new instance needs."""
    launching = cluster.view.waiting(Transition.LAUNCHING)
    needed_urls = [cluster.policy.peer_url(instance.private_ip or "") for instance in launching]

    def removal_order(member: Member) -> tuple[bool, bool, bool, MemberId]:
        has_needed_url = any(member.is_at(url) for url in needed_urls)
        # False sorts first: members with a needed URL, then learners, then members that never started.
        return not has_needed_url, not member.is_learner, member.is_started, member.member_id

    gone = [member for member in cluster.membership.members if cluster.is_gone(member)]
    return remove_first_safe(cluster, sorted(gone, key=removal_order), Reason.INSTANCE_TERMINATED)


def replace_terminated_instances(cluster: FormedCluster) -> Decision | None:
    """Mark an instance unhealthy if EC2 is terminating it. The group would only notice at its next health check."""
    group = cluster.view.group
    for instance in group.instances:
        is_in_service = instance.lifecycle is Lifecycle.IN_SERVICE
        if (
            is_in_service
            and instance.is_healthy_in_group
            and group.ec2_state(instance.instance_id).has_begun_terminating
        ):
            action = actions.MarkUnhealthy(instance.instance_id)
            return Act(action=action, reason=Reason.INSTANCE_TERMINATED, detail=instance.instance_id)
    return None


def remove_voter_to_replace(cluster: FormedCluster) -> Decision | None:
    """Remove an unresponsive voter that the group is about to replace.

    This prevents a deadlock if the group launches a replacement first. The group then keeps the old instance until the
    new one is in service, but etcd may reject the new member until the unresponsive voter is removed.
    """
    for voter in cluster.membership.voters:
        instance = cluster.view.group.find(cluster.owner(voter))
        if instance is None or instance.is_healthy_in_group:
            continue
        if not cluster.can_remove(voter):
            continue
        if _has_exceeded_grace(cluster, instance):
            return remove_if_safe(cluster, voter, _reason_to_replace(cluster, instance))

        # A voter that keeps restarting never exceeds its grace period.
        is_down = voter.member_id not in cluster.membership.healthy
        if is_down and has_restarted_often(cluster.view, cluster.desired_record, instance.instance_id):
            return remove_if_safe(cluster, voter, Reason.KEEPS_RESTARTING)
    return None


def is_being_replaced(cluster: FormedCluster, instance: Instance) -> bool:
    """Whether Auto Scaling has marked an instance in service as unhealthy, but is not terminating it yet."""
    is_terminating = cluster.view.group.ec2_state(instance.instance_id).has_begun_terminating
    return not instance.is_healthy_in_group and instance.lifecycle is Lifecycle.IN_SERVICE and not is_terminating


def _has_exceeded_grace(cluster: FormedCluster, instance: Instance) -> bool:
    return is_grace_over(cluster.view, cluster.policy, cluster.desired_record, instance)


def _waits_for_its_turn(cluster: FormedCluster, instance: Instance) -> bool:
    """Whether the replacement of another instance has to finish before this instance is replaced."""
    membership = cluster.membership
    being_replaced = [other for other in cluster.view.group.instances if is_being_replaced(cluster, other)]
    if membership.of(instance.instance_id) is None:
        return bool(being_replaced)  # an instance without a member waits for any other replacement

    # This instance has an unresponsive voter, and etcd may reject new members until that voter is removed. If it waited
    # for the replacement of a healthy member, both could wait forever. So it waits only for other unresponsive members.
    other_members = [membership.of(other.instance_id) for other in being_replaced]
    return any(member and member.member_id not in membership.healthy for member in other_members)


def _reason_to_replace(cluster: FormedCluster, instance: Instance) -> Reason:
    if instance.instance_id in cluster.view.failed_hosts:
        return Reason.HOST_FAILED
    if cluster.membership.of(instance.instance_id):
        return Reason.UNRESPONSIVE
    return Reason.NO_MEMBER

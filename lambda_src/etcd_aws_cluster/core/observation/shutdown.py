"""Whether a group is shutting down as a whole, and what keeps a group of size 0 from doing so."""

from ..facts.model import LAUNCHING, LEAVING, POOL, Ec2State, Instance, Lifecycle
from .view import View


def is_shutting_down(view: View) -> bool:
    """Whether the group is being deleted, or is scaled to zero and all its instances are leaving or terminated."""
    if view.group.is_deleting:
        return True
    return view.group.desired == 0 and not _staying_instances(view) and not members_outside_group(view)


def shutdown_blockers(view: View) -> list[str]:
    """Describe each instance and member that scaling in to zero does not terminate, so that a person has to act."""
    blockers = [f"{name} is not in the group" for name in members_outside_group(view)]
    for instance in _staying_instances(view):
        if instance.lifecycle not in LAUNCHING | {Lifecycle.IN_SERVICE}:
            blockers.append(f"{instance.instance_id} is in the state {instance.lifecycle_raw}")
        elif instance.is_protected:
            blockers.append(f"{instance.instance_id} is protected from scale-in")
    return blockers


def is_held_by_protection(view: View) -> bool:
    """Whether the group has instances in service, and scaling in terminates none of them."""
    in_service = [instance for instance in _staying_instances(view) if instance.lifecycle is Lifecycle.IN_SERVICE]
    return bool(in_service) and all(instance.is_protected for instance in in_service)


def members_outside_group(view: View) -> list[str]:
    """Return the instance, or else the peer URL, of each recorded member that may run outside the group."""
    record = view.stored.record
    if record is None:
        return []

    # Auto Scaling can return an outdated, empty list of instances. So if it does not list a recorded member's instance,
    # EC2 has to confirm that the instance is terminated.
    names = []
    for member in record.members:
        if not member.instance:
            names.append(member.peer_urls[0])
        elif not view.group.find(member.instance) and not view.group.ec2_state(member.instance).has_begun_terminating:
            names.append(member.instance)
    return names


def _staying_instances(view: View) -> list[Instance]:
    """Return the group's instances that have not begun to leave, and that a shutdown has to wait for."""
    return [
        instance
        for instance in view.group.instances
        if instance.lifecycle not in LEAVING
        and not view.group.ec2_state(instance.instance_id).has_begun_terminating
        and not _may_outlast_shutdown(view, instance)
    ]


def _may_outlast_shutdown(view: View, instance: Instance) -> bool:
    """Whether an instance is in the warm pool, or is a retained one that the group lists long after its termination.

    A recorded member's instance never counts, because one read of EC2 can miss an instance that runs.
    """
    record = view.stored.record
    if record and instance.instance_id in record.member_instances:
        return False
    is_forgotten = instance.lifecycle is Lifecycle.TERMINATING_RETAINED and instance.ec2_state is Ec2State.ABSENT
    return is_forgotten or instance.lifecycle in POOL

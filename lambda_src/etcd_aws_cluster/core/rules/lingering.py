"""Old instances that AWS is slow to terminate, and when a restore need not wait for them (decision 0037).

An instance on a failed host can stay ``shutting-down`` for hours, and failed hosts are a main reason to restore:
https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/TroubleshootingInstancesShuttingDown.html

Such a *lingering* instance may still run etcd. So the record remembers it until it is terminated, and the controller
never queries it once the next generation has begun.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from ...api.restore import SHUTDOWN_WAIT
from ..facts.model import Ec2State, InstanceId, Lifecycle
from ..observation.view import View
from ..stored.record import ClusterRecord, RecordedMember
from . import actions
from .actions import Act, Reason


def is_termination_accepted(view: View, instance_id: InstanceId) -> bool:
    """Whether EC2 is shutting the instance down, or Auto Scaling has passed its hooks and is terminating it.

    In a disrupted zone only Auto Scaling reports that.
    """
    if view.group.ec2_state(instance_id) is Ec2State.SHUTTING_DOWN:
        return True
    instance = view.group.find(instance_id)
    # The parsed state also stands for the replacement of a root volume, after which the instance returns.
    return instance is not None and instance.lifecycle_raw == Lifecycle.TERMINATING_PROCEED


def may_form_early(view: View, record: ClusterRecord) -> bool:
    """Whether a restore may form its cluster although instances of this retired record are not terminated (INV-1)."""
    members = _unterminated_members(view, record)
    if any(_responds(view, member) for member in members):
        return False

    if all(_has_outlasted_shutdown(view, record, member) for member in members):
        return True
    are_all_accepted = all(member.instance and is_termination_accepted(view, member.instance) for member in members)
    return are_all_accepted and _are_minority(record, members)


def update_shutdown_timers(view: View, record: ClusterRecord) -> Act | None:
    """Start the timers once all old instances are shutting down and unresponsive. A response cancels its timer."""
    members = _unterminated_members(view, record)
    responding = {member.instance for member in members if _responds(view, member)}
    timers = {instance: since for instance, since in record.lingering_since.items() if instance not in responding}

    instance_ids = [member.instance for member in members if member.instance]
    are_all_shutting_down = all(view.group.ec2_state(instance) is Ec2State.SHUTTING_DOWN for instance in instance_ids)
    if are_all_shutting_down and not responding:
        timers = dict.fromkeys(instance_ids, int(view.observed_at)) | timers

    if timers == record.lingering_since:
        return None
    action = actions.PublishRecord(replace(record, lingering_since=timers))
    return Act(action=action, reason=Reason.TIMERS, detail=", ".join(instance_ids))


def lingering_after(view: View, previous: ClusterRecord | None) -> Mapping[InstanceId, int]:
    """Return the instances of all earlier generations that are not terminated, for the next generation's record."""
    if previous is None:
        return {}
    timers = dict.fromkeys(sorted(previous.member_instances), int(view.observed_at)) | dict(previous.lingering_since)
    return without_terminated(view, timers)


def without_terminated(view: View, timers: Mapping[InstanceId, int]) -> Mapping[InstanceId, int]:
    """Return the timers of the instances that may still run."""
    return {instance: since for instance, since in timers.items() if not view.group.ec2_state(instance).is_terminated}


def _unterminated_members(view: View, record: ClusterRecord) -> list[RecordedMember]:
    return [
        member
        for member in record.members
        if member.instance is None or not view.group.ec2_state(member.instance).is_terminated
    ]


def _responds(view: View, member: RecordedMember) -> bool:
    """Whether an etcd responds at one of the member's addresses, if only with its version."""
    instance = view.group.find(member.instance)
    hosts = {urlsplit(url).hostname for url in member.peer_urls}
    if instance:
        hosts.add(instance.private_ip)
    statuses = (status for status in view.statuses if urlsplit(status.endpoint).hostname in hosts)
    return any(status.is_running or status.cluster_id is not None for status in statuses)


def _has_outlasted_shutdown(view: View, record: ClusterRecord, member: RecordedMember) -> bool:
    since = record.lingering_since.get(member.instance) if member.instance else None
    return since is not None and view.seconds_since(since) >= SHUTDOWN_WAIT.total_seconds()


def _are_minority(record: ClusterRecord, members: Sequence[RecordedMember]) -> bool:
    """Whether these members cannot have a quorum, even if the record has missed the last change of members.

    So a learner among them counts, because it may have been promoted. Exactly half of the voters are too many, because
    one of the others may have been removed.
    """
    voter_count = sum(not member.is_learner for member in record.members)
    return 2 * len(members) < voter_count

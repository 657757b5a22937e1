"""The rules that disarm an alarm of etcd whose member is no longer in the cluster."""

from collections.abc import Collection

from ..facts.etcd_alarms import CORRUPT_KIND, NO_SPACE_KIND
from ..facts.model import Transition
from ..observation.view import FormedCluster
from . import actions
from .actions import Act, Decision, Reason


def disarm_alarm_of_snapshot(cluster: FormedCluster) -> Decision | None:
    """Disarm an alarm that was restored with a snapshot, because it blocks writes to the restored cluster.

    All members start from the same file, so a restored CORRUPT alarm is obsolete. This rule applies only until the
    first instance is in service. A later alarm means that the members' data really differs.
    """
    instances = (cluster.view.group.find(cluster.owner(member)) for member in cluster.membership.members)
    are_all_launching = all(
        instance and cluster.view.is_waiting(instance, Transition.LAUNCHING) for instance in instances
    )
    is_just_restored = cluster.stored_record.restored_at and are_all_launching
    if not is_just_restored:
        return None
    return _disarm_orphaned_alarm(cluster, {CORRUPT_KIND, NO_SPACE_KIND})


def disarm_alarm_of_former_member(cluster: FormedCluster) -> Decision | None:
    """Disarm the NOSPACE alarm of a removed member, because the alarm still blocks writes.

    Any member that is still full raises a new alarm.
    """
    return _disarm_orphaned_alarm(cluster, {NO_SPACE_KIND})


def _disarm_orphaned_alarm(cluster: FormedCluster, kinds: Collection[str]) -> Decision | None:
    """Disarm an alarm of one of these kinds that belongs to no current member."""
    member_ids = {member.member_id for member in cluster.membership.members}
    for alarm in sorted(cluster.membership.alarms(), key=lambda alarm: (alarm.member_id, alarm.kind)):
        if alarm.kind in kinds and alarm.member_id not in member_ids:
            detail = f"{alarm.kind} of {alarm.member_id:x}"
            return Act(action=actions.DisarmAlarm(alarm), reason=Reason.FORMER_MEMBERS_ALARM, detail=detail)
    return None

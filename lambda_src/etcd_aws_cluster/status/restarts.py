"""The part of the status about members that keep restarting."""

from collections.abc import Sequence

from ..api.payloads import ReplacementReport, RestartingRow
from ..buckets.snapshots import as_time
from ..core.facts.limits import REPLACEMENT_INTERVAL_S
from ..core.facts.policy import Policy
from ..core.observation.restarts import restarting_instances
from ..core.observation.view import FormedCluster, View, recorded_membership
from ..core.rules.publish import desired_record
from ..core.rules.restarting_members import obstacle_to_replacing
from ..core.stored.record import Replacement


def report_restarting(view: View, policy: Policy) -> Sequence[RestartingRow]:
    """Report each member that keeps restarting, and why the controller does not start to replace it."""
    record = view.stored.record
    if record is None:
        return []

    membership = recorded_membership(view)
    if membership is None:
        return [
            RestartingRow(instance=instance_id, obstacle="no quorum is confirmed")
            for instance_id in restarting_instances(view, record)
        ]

    desired = desired_record(view, record, membership)
    cluster = FormedCluster(
        view=view, policy=policy, stored_record=record, desired_record=desired, membership=membership
    )
    return [
        RestartingRow(instance=instance_id, obstacle=obstacle_to_replacing(cluster, instance_id))
        for instance_id in restarting_instances(view, desired)
    ]


def report_replacement(view: View, recorded: Replacement | None) -> ReplacementReport | None:
    """Report a recorded replacement, once its member is removed and while it prevents another one."""
    record = view.stored.record
    if record is None or recorded is None or recorded.instance in record.member_instances:
        return None
    if view.observed_at - recorded.at >= REPLACEMENT_INTERVAL_S:
        return None
    return ReplacementReport(instance=recorded.instance, at=as_time(recorded.at))

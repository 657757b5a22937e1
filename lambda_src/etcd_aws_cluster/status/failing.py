"""The part of the status about members that fail their clients."""

from collections.abc import Sequence

from ..api.payloads import FailingRow
from ..core.facts.model import InstanceId
from ..core.facts.policy import Policy
from ..core.observation.diagnosis import Diagnosis
from ..core.observation.view import FormedCluster, View
from ..core.rules.failing_members import obstacle_to_replacing
from ..core.rules.publish import desired_record


def report_failing(view: View, policy: Policy, diagnosis: Diagnosis) -> Sequence[FailingRow]:
    """Report each member that fails its clients, and why the controller does not start to replace it."""

    def obstacle(instance_id: InstanceId) -> str | None:
        record = view.stored.record
        membership = diagnosis.membership
        if record is None or membership is None:
            return "no quorum is confirmed"
        desired = desired_record(view, record, membership)
        cluster = FormedCluster(
            view=view, policy=policy, stored_record=record, desired_record=desired, membership=membership
        )
        return obstacle_to_replacing(cluster, instance_id)

    return [
        FailingRow(instance=member.instance, fault=member.fault.value, obstacle=obstacle(member.instance))
        for member in diagnosis.members
        if member.instance and member.fault
    ]

"""The part of the status about members that fail their clients."""

from collections.abc import Sequence

from ..api.payloads import FailingRow
from ..core.diagnosis import Diagnosis
from ..core.failing_members import obstacle_to_replacing
from ..core.model import InstanceId
from ..core.policy import Policy
from ..core.publish import current_record
from ..core.view import FormedCluster, View


def report_failing(view: View, policy: Policy, diagnosis: Diagnosis) -> Sequence[FailingRow]:
    """Report each member that fails its clients, and why the controller does not start to replace it."""

    def obstacle(instance_id: InstanceId) -> str | None:
        record = view.stored.record
        membership = diagnosis.membership
        if record is None or membership is None:
            return "no quorum is confirmed"
        current = current_record(view, record, membership)
        cluster = FormedCluster(view=view, policy=policy, record=record, current=current, membership=membership)
        return obstacle_to_replacing(cluster, instance_id)

    return [
        FailingRow(instance=member.instance, fault=member.fault.value, obstacle=obstacle(member.instance))
        for member in diagnosis.members
        if member.instance and member.fault
    ]

"""The part of the status about an attached group's members that the controller has never read."""

from collections.abc import Sequence

from ..api.payloads import UnreadRow
from ..buckets.snapshots import as_time
from ..core.facts.policy import Policy
from ..core.observation.diagnosis import Diagnosis
from ..core.observation.grace import kept_unread_instances
from ..core.observation.view import View
from ..core.rules.publish import desired_record


def report_unread(view: View, policy: Policy, diagnosis: Diagnosis) -> Sequence[UnreadRow]:
    """Report each member that is kept because it was never read, and until when."""
    record = view.stored.record
    if record is None or diagnosis.membership is None:
        return []  # without a quorum, no member is replaced, and none may be terminated

    desired = desired_record(view, record, diagnosis.membership)
    return [
        UnreadRow(instance=instance_id, kept_until=as_time(kept_until))
        for instance_id, kept_until in kept_unread_instances(view, policy, desired).items()
    ]

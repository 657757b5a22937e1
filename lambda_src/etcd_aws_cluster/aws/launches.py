"""Finds out from a group's scaling activities whether AWS fails to launch instances.

https://docs.aws.amazon.com/autoscaling/ec2/APIReference/API_Activity.html
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from mypy_boto3_autoscaling.type_defs import ActivityTypeDef

_FINISHED = frozenset({"Successful", "Failed", "Cancelled"})
_REQUESTED_SHUTDOWNS = ("Client.UserInitiated", "Client.InstanceInitiated")
"""https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_StateReason.html"""


def find_failed_launch(activities: Iterable[ActivityTypeDef]) -> ActivityTypeDef | None:
    """Return the last finished launch, if AWS has failed it. Skip the failures that a later launch has disproved.

    Args:
        activities: In AWS's order: those that are still running, however old, and then the newest first.
    """
    launches = (activity for activity in activities if activity.get("Description", "").startswith("Launching"))
    waiting_launches = []
    for launch in launches:
        if launch["StatusCode"] == "MidLifecycleAction":
            waiting_launches.append(launch)
        elif launch["StatusCode"] in _FINISHED and not _is_disproved(launch, waiting_launches):
            return launch if _has_failed_in_aws(launch) else None
    return None


def _is_disproved(launch: ActivityTypeDef, waiting_launches: Iterable[ActivityTypeDef]) -> bool:
    """Whether EC2 has refused this launch, but has accepted a later one. Without a quorum, that one never finishes.

    EC2 had accepted a cancelled launch too, so an instance that waits at its hook may still end in the same way.
    """
    if launch["StatusCode"] != "Failed":
        return False
    return any(waiting["StartTime"] > launch["StartTime"] for waiting in waiting_launches)


def _has_failed_in_aws(launch: ActivityTypeDef) -> bool:
    if launch["StatusCode"] != "Cancelled":
        return launch["StatusCode"] == "Failed"

    # If EC2 cannot create a volume, it accepts the launch and then terminates the instance. A launch that a lifecycle
    # hook has abandoned is cancelled too, but has no termination reason.
    _, _, reason = launch.get("StatusMessage", "").partition("Termination Reason: ")
    return bool(reason) and not reason.startswith(_REQUESTED_SHUTDOWNS)

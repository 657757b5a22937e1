"""Refuses a deployment that creates one cluster and deletes another, as after a construct is renamed.

The guard cannot see this, because CloudFormation replaces it too. The old cluster's resources learn of it only in the
update's cleanup, which continues even if they refuse to be deleted. So the new cluster has to refuse its creation.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ..api.findings import Finding, Severity
from ..api.names import GROUP_LOGICAL_ID, LAUNCH_HOOK, TERMINATE_HOOK
from ..aws.errors import CALL_ERRORS

if TYPE_CHECKING:
    from mypy_boto3_autoscaling.client import AutoScalingClient

_RETRY_S = 180
"""The function's permissions are only seconds old, and may not work yet."""
_RETRY_DELAY_S = 5


def check_replacement(
    autoscaling: AutoScalingClient, event: Mapping[str, Any], creates_cluster: Callable[[], bool]
) -> Finding | None:
    """Return a problem if the deployment replaces a cluster, or a warning if that cannot be checked.

    Args:
        creates_cluster: Returns whether the request's cluster is new. It raises boto3's error if that is unknown.
    """
    deadline = time.monotonic() + _RETRY_S
    while True:
        try:
            removed_names = _removed_clusters(autoscaling, event)
            if removed_names and creates_cluster():
                return _refusal(removed_names, event["ResourceProperties"]["Group"])
        except CALL_ERRORS as error:
            if time.monotonic() >= deadline:
                message = f"Could not check whether this deployment deletes another cluster: {error}"
                return Finding(message, Severity.WARNING)
            time.sleep(_RETRY_DELAY_S)
        else:
            return None


def _removed_clusters(autoscaling: AutoScalingClient, event: Mapping[str, Any]) -> list[str]:
    """Return the names of the clusters that the stack has, and that its new template lacks."""
    groups = autoscaling.get_paginator("describe_auto_scaling_groups").paginate().search("AutoScalingGroups")
    deployed_names = {group["AutoScalingGroupName"] for group in groups if _is_members_group(group, event["StackId"])}
    removed_names = deployed_names - set(event["ResourceProperties"]["Clusters"])
    return [name for name in sorted(removed_names) if _has_controllers_hook(autoscaling, name)]


def _is_members_group(group: Mapping[str, Any], stack_id: str) -> bool:
    """Whether the group has the tags of a cluster in this stack, and is not being deleted."""
    if group.get("Status"):  # a group has a status only during its deletion
        return False

    tags = {tag["Key"]: tag["Value"] for tag in group.get("Tags", ())}
    is_in_stack = tags.get("aws:cloudformation:stack-id") == stack_id
    return is_in_stack and GROUP_LOGICAL_ID in tags.get("aws:cloudformation:logical-id", "")


def _has_controllers_hook(autoscaling: AutoScalingClient, group_name: str) -> bool:
    """Whether the group has either of the two hooks. A user's own group may have a logical id like a cluster's."""
    hooks = autoscaling.describe_lifecycle_hooks(AutoScalingGroupName=group_name)["LifecycleHooks"]
    return any(hook["LifecycleHookName"] in {LAUNCH_HOOK, TERMINATE_HOOK} for hook in hooks)


def _refusal(removed_names: Sequence[str], new_name: str) -> Finding:
    old_names = " and ".join(removed_names)
    return Finding(
        f"This deployment would delete {old_names} with all data, and create the empty cluster {new_name}. "
        f"To keep {old_names}, restore the construct's previous id, scope and cluster_name. "
        f"To replace {old_names}, add {new_name} in one deployment, and remove {old_names} in the next. "
        f"If only an Auto Scaling group is left from a failed deletion, pass preflight=False to {new_name}, "
        "which skips this check (docs/construct.md#what-deletes-the-cluster)."
    )

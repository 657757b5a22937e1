"""The cluster's Auto Scaling group, which has the cluster's name."""

import math
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from boto3.session import Session
from botocore.exceptions import ClientError

from etcd_aws_cluster.api.group_problems import Operation, hook_obstacle
from etcd_aws_cluster.api.group_remedies import suspension_obstacle, terminate_command, terminate_loop
from etcd_aws_cluster.api.names import GROUP_LOGICAL_ID, LAUNCH_AND_TERMINATE, MAX_MEMBERS
from etcd_aws_cluster.aws.errors import error_code

from ..clock import Clock
from ..console import say
from ..errors import CommandError, NotFoundError
from .retries import MAX_READ_LAG_S, USUAL_READ_LAG_S, reread, retry, retry_until_confirmed
from .status import Status

if TYPE_CHECKING:
    from mypy_boto3_autoscaling import AutoScalingClient
    from mypy_boto3_autoscaling.type_defs import AutoScalingGroupTypeDef, InstanceTypeDef

_DEPLOYED_MAXIMUM = MAX_MEMBERS + 1
"""The maximum size that the stack gives its own group."""


class Size(NamedTuple):
    """The capacity of an Auto Scaling group."""

    minimum: int
    desired: int


class Group:
    """A group that a command reads and resizes. A read that is older than the command's own resize is ignored.

    Attributes:
        api: boto3's client for Auto Scaling.
    """

    def __init__(self, session: Session, name: str, clock: Clock) -> None:
        self.api = session.client("autoscaling")
        self._name = name
        self._clock = clock
        self._desired: int | None = None
        self._desired_before_resize: int | None = None
        self._resized_at = -math.inf

    def read(self) -> AutoScalingGroupTypeDef:
        """Return the group as AWS describes it.

        Raises:
            NotFoundError: The group does not exist.
        """
        group = reread(
            lambda: describe_group(self.api, self._name),
            self._clock,
            may_be_late=lambda group: group["DesiredCapacity"] == self._desired_before_resize,
            for_s=self._resized_at + MAX_READ_LAG_S - self._clock.monotonic(),
        )
        self._desired = group["DesiredCapacity"]
        return group

    def require_permission_to_resize(self) -> None:
        """Raise AWS's error if it refuses updates of the group.

        The update names no size. A size from a late read could undo somebody's resize.
        """
        retry(partial(self.api.update_auto_scaling_group, AutoScalingGroupName=self._name), self._clock)

    def resize(self, size: Size) -> None:
        """Set the size of a group that has been read before. Raise its maximum size if that is too low."""
        retry_until_confirmed(partial(self._update_size, size), self._clock, self._name)

        if size.desired != self._desired:
            self._desired_before_resize = self._desired
            self._desired = size.desired
            self._resized_at = self._clock.monotonic()

    def _update_size(self, size: Size) -> None:
        """Leave the maximum alone until AWS refuses the size. A late read must not lower a maximum."""
        update = partial(
            self.api.update_auto_scaling_group,
            AutoScalingGroupName=self._name,
            MinSize=size.minimum,
            DesiredCapacity=size.desired,
        )
        try:
            update()
        except ClientError as error:
            is_invalid = error_code(error) == "ValidationError"
            maximum = self._maximum_to_allow(size.desired) if is_invalid and size.desired else None
            if maximum is None:
                raise
            update(MaxSize=maximum)
            say(f"Raised the maximum size of {self._name} to {maximum}, because it was below {size.desired}.")

    def _maximum_to_allow(self, desired: int) -> int | None:
        """Return a maximum size with room for one replacement; None if the current maximum allows this size."""
        group = reread(
            lambda: describe_group(self.api, self._name),
            self._clock,
            may_be_late=lambda group: group["MaxSize"] >= desired,
            for_s=USUAL_READ_LAG_S,
        )
        if group["MaxSize"] >= desired:
            return None
        return desired + 1 if may_be_attached(group) else _DEPLOYED_MAXIMUM


def describe_group(autoscaling: AutoScalingClient, cluster: str) -> AutoScalingGroupTypeDef:
    """Return the group as AWS describes it.

    Raises:
        NotFoundError: The group does not exist.
    """
    groups = autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[cluster])["AutoScalingGroups"]
    if not groups:
        raise NotFoundError(f"there is no Auto Scaling group {cluster} in {autoscaling.meta.region_name}")
    return groups[0]


def may_be_attached(group: AutoScalingGroupTypeDef) -> bool:
    """Whether a group may be one that the user has made, and not the cluster's stack.

    CloudFormation tags each group that it creates with its logical id:
    https://docs.aws.amazon.com/AWSCloudFormation/latest/TemplateReference/aws-properties-autoscaling-autoscalinggroup-tagproperty.html
    """
    tags = {tag["Key"]: tag["Value"] for tag in group.get("Tags", ())}
    return GROUP_LOGICAL_ID not in tags.get("aws:cloudformation:logical-id", "")


def in_service(group: AutoScalingGroupTypeDef) -> int:
    """Return how many instances are in service."""
    return sum(instance["LifecycleState"] == "InService" for instance in group["Instances"])


def is_launched_and_staying(instance: InstanceTypeDef) -> bool:
    """Whether an instance has finished launching, and is not about to terminate."""
    state = instance["LifecycleState"]
    # Despite its state's name, a retained instance keeps running until somebody terminates it.
    return state == "Terminating:Retained" or not state.startswith(("Pending", "Terminating"))


def require_hooks(status: Status, operation: Operation) -> None:
    """Raise an error if the status shows that a lifecycle hook is broken which the operation needs."""
    if obstacle := hook_obstacle(status.group_problems, operation):
        raise CommandError(f"nothing was changed, because {obstacle}")


def force_termination_command(instance_ids: Iterable[str]) -> str:
    """Return the command that terminates instances which stay in the state shutting-down."""
    return f"aws ec2 terminate-instances --force --skip-os-shutdown --instance-ids {' '.join(instance_ids)}"


def start_instances_command(instance_ids: Iterable[str]) -> str:
    """Return the command that starts stopped instances."""
    return f"aws ec2 start-instances --instance-ids {' '.join(instance_ids)}"


def termination_blockers(
    group: AutoScalingGroupTypeDef,
    processes: Collection[str] = LAUNCH_AND_TERMINATE,
    *,
    empty_instances: Collection[str] = (),
    is_stopping: bool = False,
) -> Iterator[str]:
    """Yield what would keep a group from replacing its instances, each with the command that fixes it.

    Args:
        processes: The scaling processes that must not be suspended.
        empty_instances, is_stopping: As for ``instance_blockers``.
    """
    instances = group["Instances"]
    yield from instance_blockers(
        group["AutoScalingGroupName"],
        {instance["InstanceId"]: instance["LifecycleState"] for instance in instances},
        protected={instance["InstanceId"] for instance in instances if instance.get("ProtectedFromScaleIn")},
        empty_instances=empty_instances,
        is_stopping=is_stopping,
    )
    if suspension := suspension_blocker(group, processes):
        yield suspension


def instance_blockers(
    cluster: str,
    lifecycle_states: Mapping[str, str],
    *,
    protected: Collection[str],
    empty_instances: Collection[str],
    is_stopping: bool,
) -> Iterator[str]:
    """Yield why Auto Scaling would not terminate some instances, each with the command that fixes it.

    Args:
        lifecycle_states: The state of each of the group's instances, by instance ID.
        protected: The instances that are protected from scale-in.
        empty_instances: The retained instances that are known to hold no needed data. They share one command.
        is_stopping: Whether a stop waits for these instances. Leaving standby would then raise the size from 0 to 1,
            and so shrink the cluster to one voter.
    """
    retained = {instance_id for instance_id, state in lifecycle_states.items() if state == "Terminating:Retained"}
    if empty := sorted(retained.intersection(empty_instances)):
        yield f"these retained instances hold no data that is needed. To terminate them:\n  {terminate_loop(empty)}"

    group_option = f"--auto-scaling-group-name {cluster}"
    for instance_id, state in lifecycle_states.items():
        if instance_id in empty:
            continue
        is_on_standby = state in {"EnteringStandby", "Standby"}
        if is_on_standby and is_stopping:
            yield f"{instance_id} is on standby. To complete the stop: {terminate_command(instance_id)}"
        elif is_on_standby:
            yield (
                f"{instance_id} is on standby: aws autoscaling exit-standby {group_option} --instance-ids {instance_id}"
            )
        if state == "Terminating:Retained":
            yield f"{instance_id} is retained after an abandoned termination: {terminate_command(instance_id)}"
        # Protection does not delay a termination that has begun, and AWS no longer lets anyone remove it.
        if instance_id in protected and not state.startswith(("Terminating", "Terminated")):
            yield (
                f"{instance_id} is protected from scale-in: aws autoscaling set-instance-protection {group_option} "
                f"--instance-ids {instance_id} --no-protected-from-scale-in"
            )


def suspension_blocker(group: AutoScalingGroupTypeDef, processes: Collection[str] = LAUNCH_AND_TERMINATE) -> str | None:
    """Return which of these scaling processes are suspended, with the command that resumes them; None if none is."""
    suspended = {process["ProcessName"] for process in group.get("SuspendedProcesses", ())}
    blocking = suspended.intersection(processes)
    return suspension_obstacle(group["AutoScalingGroupName"], blocking) if blocking else None

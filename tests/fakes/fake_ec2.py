"""EC2 and an event bus in memory, on which the lab's model of Auto Scaling can run without a server."""

import itertools
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

from botocore.exceptions import ClientError

from etcd_aws_cluster.core.facts.model import InstanceId
from etcd_aws_cluster.core.ports import Clock
from lab.local_aws.autoscaling.machine import AutoScaling
from lab.local_aws.autoscaling.model import Group
from lab.local_aws.autoscaling.operations import OPERATIONS
from lab.local_aws.autoscaling.ports import ApiError, Launched, Pace, Subnet

TEMPLATE = {"LaunchTemplateId": "lt-1", "Version": "$Latest"}
SUBNETS = "subnet-a,subnet-b,subnet-c"
_FILTERED_ATTRIBUTES = {"instance-state-name": "state", "tag:aws:autoscaling:groupName": "group_name"}


@dataclass(slots=True)
class FakeInstance:
    """An instance. Tests may change anything.

    Attributes:
        passes_status_checks: False, for example, during a reboot.
        system_status: The result of the system status check alone, which is about AWS's machine.
    """

    instance_id: InstanceId
    private_ip: str | None
    launched_at: float
    zone: str = ""
    group_name: str = ""
    state: str = "pending"
    passes_status_checks: bool = True
    system_status: str = "ok"

    @property
    def is_up(self) -> bool:
        """Whether processes run on it."""
        return self.state == "running"


class _SinglePageClient:
    """Gives a fake client boto3's paginators. Every response fits on one page."""

    def get_paginator(self, call: str) -> Any:
        return SimpleNamespace(paginate=lambda **request: [getattr(self, call)(**request)])


class FakeEc2(dict[InstanceId, FakeInstance], _SinglePageClient):
    """All instances by ID, including terminated ones. The account has three zones and one launch template.

    Attributes:
        latest: The newest version of the launch template.
        image_id: The image in every version of the launch template.
        disrupted: The zones in which EC2 neither describes nor launches instances.
        forgotten: The instances that EC2 no longer describes. Real EC2 forgets an instance within an hour of its
            termination.
        next_ip: The address of the next instance only. By default, an instance gets the lowest free address.
        on_new_volume: Called with an instance's ID when it boots from a new root volume.
    """

    def __init__(self, clock: Clock) -> None:
        super().__init__()
        self._clock = clock
        self.latest = 1
        self.image_id = "ami-1"
        self.disrupted: set[str] = set()
        self.forgotten: set[InstanceId] = set()
        self.next_ip: str | None = None
        self.on_new_volume: Callable[[str], None] = lambda _: None

    # Calls from Auto Scaling: lab.local_aws.autoscaling.ports.Fleet

    def subnets(self, subnet_ids: list[str]) -> list[Subnet]:
        subnets = [Subnet(subnet_id, f"us-east-1{subnet_id[-1]}") for subnet_id in subnet_ids]
        return [subnet for subnet in subnets if subnet.zone not in self.disrupted]

    def template(self, specification: Mapping[str, Any]) -> dict[str, str]:
        if specification.get("LaunchTemplateId") != "lt-1":
            raise ApiError("ValidationError", "The specified launch template does not exist.")
        version = str(specification.get("Version", "$Default"))
        number = {"$Latest": str(self.latest), "$Default": "1"}.get(version, version)
        return {"LaunchTemplateId": "lt-1", "LaunchTemplateName": "etcd", "Version": number}

    def image(self, _specification: Mapping[str, Any]) -> str:
        return self.image_id

    def launch(self, group: Group, subnet: Subnet, launch_template: dict[str, str]) -> Launched:
        instance_id = InstanceId(f"i-{len(self) + 1:04x}")
        ip = self.next_ip or self._free_ip()
        self[instance_id] = FakeInstance(instance_id, ip, self._clock.now(), subnet.zone, group.name)
        self.next_ip = None
        return Launched(instance_id, self.image_id, "t4g.micro", launch_template)

    def state(self, instance_id: str) -> str:
        return self[InstanceId(instance_id)].state

    def set_state(self, instance_id: str, state: str) -> None:
        if self.state(instance_id) != "terminated":
            self[InstanceId(instance_id)].state = state

    def replace_root_volume(self, instance_id: str) -> None:
        self.on_new_volume(instance_id)

    def impaired(self, instance_id: str) -> bool:
        return not self[InstanceId(instance_id)].passes_status_checks

    # Calls from the controller: boto3's client for EC2

    def describe_instances(
        self,
        *,
        InstanceIds: list[InstanceId] | None = None,  # noqa: N803 - boto3's
        Filters: list[dict[str, Any]] | None = None,  # noqa: N803
    ) -> dict[str, Any]:
        """Describe instances, by ID or by filters for the ID, the state and the group's tag.

        An ID that EC2 does not know makes the whole call fail. So does a disrupted zone, if the call names an instance
        in it, or none at all: https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_DescribeInstances.html
        """
        self._refuse_unknown(InstanceIds or [], "DescribeInstances")
        self._refuse_disrupted(InstanceIds, "DescribeInstances")

        filters = {entry["Name"]: entry["Values"] for entry in Filters or []}
        instance_ids = InstanceIds or filters.pop("instance-id", list(self))
        instances = [self[instance_id] for instance_id in instance_ids if self._knows(instance_id)]
        for name, values in filters.items():
            instances = [instance for instance in instances if getattr(instance, _FILTERED_ATTRIBUTES[name]) in values]
        return {"Reservations": [{"Instances": [_describe(instance) for instance in instances]}]}

    def describe_instance_status(self, *, InstanceIds: list[InstanceId]) -> dict[str, Any]:  # noqa: N803
        self._refuse_disrupted(InstanceIds, "DescribeInstanceStatus")
        instances = [self[instance_id] for instance_id in InstanceIds]
        return {"InstanceStatuses": [_status_checks(instance) for instance in instances if instance.is_up]}

    def describe_instance_types(self, *, InstanceTypes: list[str]) -> dict[str, Any]:  # noqa: N803
        return {"InstanceTypes": [{"InstanceType": name, "MemoryInfo": {"SizeInMiB": 4096}} for name in InstanceTypes]}

    def describe_launch_templates(self, *, LaunchTemplateIds: list[str]) -> dict[str, Any]:  # noqa: N803
        """Describe any launch templates. They were created in the order of their IDs: lt-0 before lt-1."""
        return {
            "LaunchTemplates": [
                {"LaunchTemplateId": template_id, "CreateTime": datetime.fromtimestamp(position, UTC)}
                for position, template_id in enumerate(sorted(LaunchTemplateIds))
            ]
        }

    def _refuse_unknown(self, instance_ids: list[InstanceId], call: str) -> None:
        unknown = [instance_id for instance_id in instance_ids if not self._knows(instance_id)]
        if not unknown:
            return

        if len(unknown) == 1:
            message = f"The instance ID '{unknown[0]}' does not exist"
        else:
            message = f"The instance IDs '{', '.join(unknown)}' do not exist"
        raise ClientError({"Error": {"Code": "InvalidInstanceID.NotFound", "Message": message}}, call)

    def _knows(self, instance_id: InstanceId) -> bool:
        return instance_id in self and instance_id not in self.forgotten

    def _refuse_disrupted(self, instance_ids: list[InstanceId] | None, call: str) -> None:
        zones = {self[instance_id].zone for instance_id in instance_ids} if instance_ids else self.disrupted
        if zones & self.disrupted:
            raise ClientError({"Error": {"Code": "Unavailable", "Message": "The zone is disrupted."}}, call)

    def _free_ip(self) -> str:
        taken = {instance.private_ip for instance in self.values() if instance.state != "terminated"}
        addresses = (f"10.0.0.{host}" for host in range(4, 255))
        return next(address for address in addresses if address not in taken)


def _status_checks(instance: FakeInstance) -> dict[str, Any]:
    instance_status = instance.system_status if instance.passes_status_checks else "impaired"
    return {"InstanceStatus": {"Status": instance_status}, "SystemStatus": {"Status": instance.system_status}}


def _describe(instance: FakeInstance) -> dict[str, Any]:
    description = {
        "InstanceId": instance.instance_id,
        "State": {"Name": instance.state},
        "LaunchTime": datetime.fromtimestamp(instance.launched_at, UTC),
    }
    if instance.state != "terminated":
        description["PrivateIpAddress"] = instance.private_ip
    return description


_TIMES = {"InstanceRefreshes": "StartTime", "Activities": "StartTime", "AutoScalingGroups": "CreatedTime"}


class AutoScalingClient(_SinglePageClient):
    """Looks like boto3's client, and calls the simulated Auto Scaling directly."""

    def __init__(self, scaling: AutoScaling) -> None:
        self._scaling = scaling

    def __getattr__(self, call: str) -> Any:
        operation = "".join(word.capitalize() for word in call.split("_"))

        def call_operation(**request: object) -> dict[str, Any]:
            try:
                response = OPERATIONS[operation](self._scaling, request)
            except ApiError as error:
                raise ClientError({"Error": {"Code": error.code, "Message": error.message}}, operation) from error

            for listing, key in _TIMES.items():  # boto3 parses times
                for entry in response.get(listing, ()):
                    if key in entry:
                        entry[key] = datetime.fromtimestamp(entry[key], UTC)
            return response

        return call_operation


@dataclass
class RecordingOutbox:
    """Records what Auto Scaling sends. It implements ``lab.local_aws.autoscaling.ports.Outbox``."""

    events: list[dict[str, Any]] = field(default_factory=list)
    transitions: list[dict[str, Any]] = field(default_factory=list)

    def event(self, event: dict[str, Any]) -> None:
        self.events.append(event)

    def transition(self, record: dict[str, Any]) -> None:
        self.transitions.append(record)


def auto_scaling(clock: Clock, ec2: FakeEc2, outbox: RecordingOutbox, pace: Pace) -> AutoScaling:
    """Return the lab's model of Auto Scaling for an account that has no group yet."""
    numbers = itertools.count(1)
    return AutoScaling(
        fleet=ec2,
        outbox=outbox,
        pace=pace,
        clock=clock.now,
        new_id=lambda: f"{next(numbers):08x}-1111-4222-8333-944445555666",
        arn_prefix="arn:aws:autoscaling:us-east-1:000000000000",
    )

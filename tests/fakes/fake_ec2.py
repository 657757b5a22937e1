"""EC2 and an event bus in memory, and boto3's clients, for the lab's model of Auto Scaling."""

from __future__ import annotations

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


class _Client:
    """What all clients of boto3 have."""

    def get_paginator(self, call: str) -> Any:
        return SimpleNamespace(paginate=lambda **request: [getattr(self, call)(**request)])


class FakeEc2(dict[InstanceId, FakeInstance], _Client):
    """All instances there ever were; three zones; one launch template.

    Attributes:
        latest: The newest version of the launch template.
        image_id: What its versions name as their image.
        disrupted: The zones in which EC2 neither describes nor launches instances.
        forgotten: The instances that EC2 no longer knows: it forgets them within an hour of their end.
        next_ip: The address of the next instance, once; by default the lowest that is free.
        on_new_volume: Called with an instance's id when it boots from a new root volume.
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

    # What Auto Scaling asks: lab.local_aws.autoscaling.ports.Fleet

    def subnets(self, subnet_ids: list[str]) -> list[Subnet]:
        subnets = [Subnet(each, f"us-east-1{each[-1]}") for each in subnet_ids]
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
        instance_id, ip = InstanceId(f"i-{len(self) + 1:04x}"), self.next_ip or self._free_ip()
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

    # What the controller asks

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
        filters = {each["Name"]: each["Values"] for each in Filters or []}
        wanted = InstanceIds or filters.pop("instance-id", list(self))
        for name, values in filters.items():
            wanted = [i for i in wanted if getattr(self[i], _FILTERED_ATTRIBUTES[name]) in values]
        return {"Reservations": [{"Instances": [_shown(self[i]) for i in wanted if self._knows(i)]}]}

    def describe_instance_status(self, *, InstanceIds: list[InstanceId]) -> dict[str, Any]:  # noqa: N803
        self._refuse_disrupted(InstanceIds, "DescribeInstanceStatus")
        return {"InstanceStatuses": [_status_checks(self[i]) for i in InstanceIds if self[i].is_up]}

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

    def _refuse_unknown(self, named: list[InstanceId], call: str) -> None:
        if unknown := [i for i in named if not self._knows(i)]:
            text = f"ID{'s' * (len(unknown) > 1)} '{', '.join(unknown)}' do{'es' * (len(unknown) == 1)} not exist"
            message = f"The instance {text}"
            raise ClientError({"Error": {"Code": "InvalidInstanceID.NotFound", "Message": message}}, call)

    def _knows(self, instance_id: InstanceId) -> bool:
        return instance_id in self and instance_id not in self.forgotten

    def _refuse_disrupted(self, named: list[InstanceId] | None, call: str) -> None:
        zones = {self[i].zone for i in named} if named else self.disrupted
        if zones & self.disrupted:
            raise ClientError({"Error": {"Code": "Unavailable", "Message": "The zone is disrupted."}}, call)

    def _free_ip(self) -> str:
        taken = {i.private_ip for i in self.values() if i.state != "terminated"}
        return next(ip for ip in (f"10.0.0.{n}" for n in range(4, 255)) if ip not in taken)


def _status_checks(instance: FakeInstance) -> dict[str, Any]:
    own = instance.system_status if instance.passes_status_checks else "impaired"
    return {"InstanceStatus": {"Status": own}, "SystemStatus": {"Status": instance.system_status}}


def _shown(instance: FakeInstance) -> dict[str, Any]:
    address = {"PrivateIpAddress": instance.private_ip} if instance.state != "terminated" else {}
    return {
        "InstanceId": instance.instance_id,
        "State": {"Name": instance.state},
        "LaunchTime": datetime.fromtimestamp(instance.launched_at, UTC),
        **address,
    }


class AutoScalingClient(_Client):
    """Looks like boto3's client, and calls the simulated Auto Scaling directly."""

    def __init__(self, scaling: AutoScaling) -> None:
        self._scaling = scaling

    def __getattr__(self, call: str) -> Any:
        operation = "".join(word.capitalize() for word in call.split("_"))

        def called(**request: object) -> dict[str, Any]:
            try:
                response = OPERATIONS[operation](self._scaling, request)
            except ApiError as error:
                raise ClientError({"Error": {"Code": error.code, "Message": error.message}}, operation) from error

            for entry in (*response.get("InstanceRefreshes", ()), *response.get("Activities", ())):
                if "StartTime" in entry:  # boto3 parses times
                    entry["StartTime"] = datetime.fromtimestamp(entry["StartTime"], UTC)
            return response

        return called


@dataclass
class RecordingOutbox:
    """Keeps what Auto Scaling sends: lab.local_aws.autoscaling.ports.Outbox."""

    events: list[dict[str, Any]] = field(default_factory=list)
    transitions: list[dict[str, Any]] = field(default_factory=list)

    def event(self, event: dict[str, Any]) -> None:
        self.events.append(event)

    def transition(self, record: dict[str, Any]) -> None:
        self.transitions.append(record)


def auto_scaling(clock: Clock, ec2: FakeEc2, outbox: RecordingOutbox, pace: Pace) -> AutoScaling:
    """Return an account's Auto Scaling without a group."""
    numbers = itertools.count(1)
    return AutoScaling(
        fleet=ec2,
        outbox=outbox,
        pace=pace,
        clock=clock.now,
        new_id=lambda: f"{next(numbers):08x}-1111-4222-8333-944445555666",
        arn_prefix="arn:aws:autoscaling:us-east-1:000000000000",
    )

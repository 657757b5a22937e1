"""EC2 for the simulated Auto Scaling: instances in MiniStack's EC2, with addresses that this machine can bind."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import ipaddress
import json
import threading
import time
from typing import TYPE_CHECKING, Any, Final

from ministack.core.responses import get_account_id
from ministack.services import ec2, eventbridge, ssm

from . import images
from .autoscaling.ports import ApiError, Launched, Subnet
from .new_account import check_launch

if TYPE_CHECKING:
    from collections.abc import Callable

    from .autoscaling.model import Group

_CODES: Final = {"pending": 0, "running": 16, "shutting-down": 32, "terminated": 48, "stopping": 64, "stopped": 80}
_GONE: Final = frozenset({"shutting-down", "terminated"})
_RESOLVE: Final = "resolve:ssm:"
_RESERVED_ADDRESSES: Final = 3  # after the network's own: AWS keeps the first four of a subnet


class Ec2Fleet:
    """Instances of Auto Scaling groups.

    Args:
        changed: called with an instance id after its EC2 state changed.

    Attributes:
        refused_zones: the availability zones in which every launch fails.
    """

    def __init__(self, changed: Callable[[str], None]) -> None:
        self._changed = changed
        self._lock = threading.Lock()
        self._impaired: set[str] = set()
        self._announced: dict[str, str] = {}
        self._last_address: dict[str, int] = {}
        self.refused_zones: frozenset[str] = frozenset()

    def subnets(self, subnet_ids: list[str]) -> list[Subnet]:
        """The subnets of these ids that exist."""
        found = (ec2._subnets.get(each) for each in subnet_ids)
        return [Subnet(each["SubnetId"], each["AvailabilityZone"]) for each in found if each]

    def template(self, specification: dict[str, Any]) -> dict[str, str]:
        """The launch template's id, name and the version number that the specification means now.

        Raises:
            ApiError: there is no such launch template or version.
        """
        record, version = self._version(specification)
        return {
            "LaunchTemplateId": record["LaunchTemplateId"],
            "LaunchTemplateName": record["LaunchTemplateName"],
            "Version": str(version["VersionNumber"]),
        }

    def image(self, specification: dict[str, Any]) -> str:
        """The image as the launch template names it: an id, or ``resolve:ssm:`` and a parameter."""
        return str(self._version(specification)[1]["LaunchTemplateData"].get("ImageId", "ami-0"))

    def launch(self, group: Group, subnet: Subnet, launch_template: dict[str, str]) -> Launched:
        """Start one instance of the launch template, in state ``pending``.

        Raises:
            ApiError: the launch template or its image is gone, the subnet is full, its zone is down, or
                the account does not allow the launch.
        """
        if subnet.zone in self.refused_zones:
            raise ApiError("InsufficientInstanceCapacity", f"There is no capacity in {subnet.zone}")
        _, version = self._version(launch_template)
        data = version["LaunchTemplateData"]
        check_launch(data, subnet.zone)
        image_id = _resolved(self.image(launch_template))
        if image_id in images.deregistered:
            raise ApiError("InvalidAMIID.NotFound", f"The image id '[{image_id}]' does not exist")
        interfaces = data.get("NetworkInterfaces") or [{}]
        profile = data.get("IamInstanceProfile") or {}
        resolved, _ = ec2._resolve_iam_instance_profile(
            iam_arn=profile.get("Arn", ""), iam_name=profile.get("Name", ""), allow_missing=True
        )
        with self._lock:
            record = ec2._launch_instances_internal(
                image_id,
                data.get("InstanceType", "t3.small"),
                subnet.subnet_id,
                1,
                user_data=data.get("UserData", ""),
                sg_ids=data.get("SecurityGroupIds") or interfaces[0].get("Groups"),
                requested_private_ip=self._free_address(subnet.subnet_id),
                iam_profile=resolved,
            )[0]
        instance_id = record["InstanceId"]
        record["Placement"]["AvailabilityZone"] = subnet.zone
        record["PublicIpAddress"] = record["PublicDnsName"] = ""
        record["State"] = {"Code": _CODES["pending"], "Name": "pending"}
        record["_group"] = group.name
        own = {"aws:autoscaling:groupName": group.name}
        # The group's tags win: https://docs.aws.amazon.com/autoscaling/ec2/userguide/ec2-auto-scaling-tagging.html
        tags = _template_tags(data) | {t["Key"]: t["Value"] for t in group.tags if t["PropagateAtLaunch"]} | own
        ec2._tags[instance_id] = [{"Key": key, "Value": value} for key, value in tags.items()]
        self.announce_states()
        return Launched(instance_id, record["ImageId"], record["InstanceType"], launch_template)

    def state(self, instance_id: str) -> str:
        """EC2's instance state; ``terminated`` too for an instance that EC2 no longer knows."""
        record = ec2._instances.get(instance_id)
        return str(record["State"]["Name"]) if record else "terminated"

    def set_state(self, instance_id: str, state: str) -> None:
        """Put the instance into an EC2 instance state; an instance that is gone only goes further."""
        record = ec2._instances.get(instance_id)
        if record is None or (record["State"]["Name"] in _GONE and state not in _GONE):
            return
        if record["State"]["Name"] == "terminated":
            return
        record["State"] = {"Code": _CODES[state], "Name": state}
        if state == "terminated":
            record["_terminated_at"] = time.time()
        self.announce_states()

    def announce_states(self) -> None:
        """Send EC2's event for each instance whose state has changed, and let its host follow that state."""
        with self._lock:
            records = list(ec2._instances.values())
            changed = [each for each in records if self._announced.get(each["InstanceId"]) != each["State"]["Name"]]
            self._announced.update({each["InstanceId"]: each["State"]["Name"] for each in changed})
            entries = [_state_change(each) for each in changed]
        for record in changed:
            if "_group" in record:  # only the instances that a group has launched have a host
                self._changed(record["InstanceId"])
        for entry in entries:
            eventbridge._put_events({"Entries": [entry]}, allow_aws_source=True)

    def replace_root_volume(self, instance_id: str) -> None:
        """Boot the instance from a new root volume: whatever was on the old one is lost."""
        record = ec2._instances[instance_id]
        record["_volume"] = record.get("_volume", 0) + 1
        self._changed(instance_id)

    def impaired(self, instance_id: str) -> bool:
        """Whether a status check of the instance fails."""
        return instance_id in self._impaired

    def impair(self, instance_id: str) -> None:
        """Let the instance's status checks fail: its host lost power or network."""
        self._impaired.add(instance_id)
        self._changed(instance_id)

    def _free_address(self, subnet_id: str) -> str:
        """The next free address after the last one given: a client must not find a new host at an old address.

        Raises:
            ApiError: the subnet is full.
        """
        used = {each["PrivateIpAddress"] for each in ec2._instances.values() if each["State"]["Name"] != "terminated"}
        subnet = ipaddress.ip_network(ec2._subnets[subnet_id]["CidrBlock"])
        first, last = _RESERVED_ADDRESSES + 1, subnet.num_addresses - 2
        previous = self._last_address.get(subnet_id, first - 1)
        for number in (*range(previous + 1, last + 1), *range(first, previous + 1)):
            if str(subnet[number]) not in used:
                self._last_address[subnet_id] = number
                return str(subnet[number])
        raise ApiError(
            "InsufficientFreeAddressesInSubnet", f"There are no free addresses in subnet {subnet_id} ({subnet})"
        )

    def _version(self, specification: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
        wanted, name = specification.get("LaunchTemplateId"), specification.get("LaunchTemplateName")
        record = ec2._launch_templates.get(wanted) if wanted else None
        if record is None and name:
            record = next((t for t in ec2._launch_templates.values() if t["LaunchTemplateName"] == name), None)
        if record is None:
            raise ApiError(
                "ValidationError",
                "You must use a valid fully-formed launch template. The specified launch template does not exist.",
            )
        number = str(specification.get("Version") or "$Default")
        latest, default = record["LatestVersionNumber"], record["DefaultVersionNumber"]
        number = {"$Latest": str(latest), "$Default": str(default)}.get(number, number)
        for version in record["Versions"]:
            if str(version["VersionNumber"]) == number:
                return record, version
        raise ApiError(
            "ValidationError",
            f"You must use a valid fully-formed launch template. Launch template version {number} does not exist.",
        )


def _state_change(record: dict[str, Any]) -> dict[str, Any]:
    """The event of a new state. It names no group and no tag.

    https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/monitoring-instance-state-changes.html
    """
    instance_id, region = record["InstanceId"], record["Placement"]["AvailabilityZone"][:-1]
    return {
        "Source": "aws.ec2",
        "DetailType": "EC2 Instance State-change Notification",
        "Resources": [f"arn:aws:ec2:{region}:{get_account_id()}:instance/{instance_id}"],
        "Detail": json.dumps({"instance-id": instance_id, "state": record["State"]["Name"]}),
    }


def _resolved(image_id: str) -> str:
    """The id of an image that a launch template names by its id or by a parameter."""
    name = image_id.removeprefix(_RESOLVE)
    if name == image_id:
        return image_id
    found = ssm._parameters.get(name)
    if found is None:
        raise ApiError("InvalidParameterValue", f"The parameter {name} does not exist")
    return str(found["Value"])


def _template_tags(data: dict[str, Any]) -> dict[str, str]:
    """The tags that a launch template gives its instances."""
    return {
        tag["Key"]: tag["Value"]
        for specification in data.get("TagSpecifications") or ()
        if specification["ResourceType"] == "instance"
        for tag in specification["Tags"]
    }

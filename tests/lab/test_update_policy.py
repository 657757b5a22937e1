"""CloudFormation's update policy for Auto Scaling groups, in each of the ways that AWS's documentation leaves open."""

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from lab import Lab
from lab.paths import LabError
from tests.lab.hooks import HOOKS, complete
from tests.lab.waiting import SETTLE_S, SOON

STACK = "small"


def template(cidr: str, *, instance_type: str = "t4g.micro", size: int = 2) -> str:
    """A group of instances of that type; its launch template is changed in place."""
    return json.dumps(
        {
            "Resources": {
                "Vpc": {"Type": "AWS::EC2::VPC", "Properties": {"CidrBlock": cidr}},
                "Subnet": {"Type": "AWS::EC2::Subnet", "Properties": {"VpcId": {"Ref": "Vpc"}, "CidrBlock": cidr}},
                "Template": {
                    "Type": "AWS::EC2::LaunchTemplate",
                    "Properties": {
                        "LaunchTemplateData": {
                            "ImageId": "ami-1",
                            "InstanceType": instance_type,
                        }
                    },
                },
                "Group": {
                    "Type": "AWS::AutoScaling::AutoScalingGroup",
                    "Properties": {
                        "AutoScalingGroupName": "etcd",
                        "MinSize": "0",
                        "MaxSize": "9",
                        "DesiredCapacity": str(size),
                        "VPCZoneIdentifier": [{"Ref": "Subnet"}],
                        "LaunchTemplate": {
                            "LaunchTemplateId": {"Ref": "Template"},
                            "Version": {"Fn::GetAtt": ["Template", "LatestVersionNumber"]},
                        },
                        "TerminationPolicies": ["NewestInstance"],
                        "LifecycleHookSpecificationList": HOOKS[:1],
                    },
                    "UpdatePolicy": {
                        "AutoScalingInstanceRefresh": {
                            "Strategy": "Rolling",
                            "Preferences": {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 150},
                        },
                        "AutoScalingScheduledAction": {"IgnoreUnmodifiedGroupSizeProperties": True},
                    },
                },
            }
        }
    )


class GroupStack:
    """The stack, and what its group has."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.formation = lab.client("cloudformation")

    def update(self, **changes: Any) -> None:
        """Begin an update."""
        self.formation.update_stack(StackName=STACK, TemplateBody=template(self.lab.state.cidr, **changes))

    def settle(self) -> str:
        """Continue every launch until the stack is done, and return its status."""

        def status() -> str:
            with suppress(LabError):  # the group is not there yet
                for instance_id, state in self.lab.instances().items():
                    if state == "Pending:Wait":
                        complete(self.lab, instance_id)
            (stack,) = self.formation.describe_stacks(StackName=STACK)["Stacks"]
            return str(stack["StackStatus"]) if stack["StackStatus"].endswith("_COMPLETE") else ""

        return self.lab.wait_for(status, SETTLE_S, "the stack to be done")

    def versions(self) -> list[str]:
        """Return which version of the launch template each instance has."""
        return [each["LaunchTemplate"]["Version"] for each in self.lab.group()["Instances"]]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("lab")) as started:
        yield started


@pytest.fixture
def stack(lab: Lab) -> Iterator[GroupStack]:
    """The stack, made when its two instances were in service."""
    made = GroupStack(lab)
    made.formation.create_stack(StackName=STACK, TemplateBody=template(lab.state.cidr))
    assert made.settle() == "CREATE_COMPLETE"
    assert list(lab.instances().values()) == ["InService"] * 2
    yield made
    made.formation.delete_stack(StackName=STACK)
    made.formation.get_waiter("stack_delete_complete").wait(StackName=STACK, WaiterConfig=SOON)


def test_a_changed_launch_template_replaces_all_instances_and_a_size_set_by_hand_stays(stack: GroupStack) -> None:
    stack.lab.scale(3)
    stack.update(instance_type="t4g.small")
    assert stack.settle() == "UPDATE_COMPLETE"
    stack.lab.wait_in_service(3, SETTLE_S)
    assert stack.versions() == ["2"] * 3


def test_a_changed_size_replaces_no_instance(stack: GroupStack) -> None:
    before = set(stack.lab.instances())
    stack.update(size=3)
    assert stack.settle() == "UPDATE_COMPLETE"
    assert before < set(stack.lab.instances())


@pytest.mark.parametrize(("after", "version"), [("old", "1"), ("new", "3"), ("failed", "2")])
def test_a_cancelled_refresh_rolls_back_the_size_and_the_launch_template(
    stack: GroupStack, after: str, version: str
) -> None:
    stack.lab.control.tell("/rollback", version=after)
    before = set(stack.lab.instances())
    stack.lab.scale(3)
    stack.update(instance_type="t4g.small")
    stack.lab.wait_for(lambda: "2" in stack.versions(), SETTLE_S, "an instance of the new version")
    stack.lab.autoscaling.cancel_instance_refresh(AutoScalingGroupName="etcd")
    assert stack.settle() == "UPDATE_ROLLBACK_COMPLETE"
    stack.lab.wait_in_service(2, SETTLE_S)
    assert stack.versions() == [version] * 2
    assert (set(stack.lab.instances()) == before) is (after == "old")

"""Calls the lab's Auto Scaling directly, with a fake clock."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from typing import Any

from lab.local_aws.autoscaling.operations import OPERATIONS
from lab.local_aws.autoscaling.ports import Pace
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_ec2 import SUBNETS, TEMPLATE, FakeEc2, RecordingOutbox, auto_scaling

START = 1_700_000_000.0
GROUP = "etcd"
LAUNCH_HOOK = {
    "LifecycleHookName": "etcd-launch",
    "LifecycleTransition": "autoscaling:EC2_INSTANCE_LAUNCHING",
    "HeartbeatTimeout": 60,
    "DefaultResult": "ABANDON",
}
TERMINATE_HOOK = LAUNCH_HOOK | {
    "LifecycleHookName": "etcd-terminate",
    "LifecycleTransition": "autoscaling:EC2_INSTANCE_TERMINATING",
}
RETAIN = {"RetentionTriggers": {"TerminateHookAbandon": "retain"}}


class SimulatedGroup:
    """The lab's Auto Scaling, in which time passes only by :meth:`pass_time`."""

    def __init__(self) -> None:
        self.clock = FakeClock(START)
        self.fleet = FakeEc2(self.clock)
        self.outbox = RecordingOutbox()
        self.scaling = auto_scaling(self.clock, self.fleet, self.outbox, Pace(1, 1, 1))

    def call(self, operation: str, name: str | None = GROUP, /, **request: object) -> dict[str, Any]:
        """Do an operation of the API, by default on the group of these tests."""
        named = {"AutoScalingGroupName": name} if name else {}
        return OPERATIONS[operation](self.scaling, named | request)

    def create(self, *, size: int = 3, hooks: Collection[dict[str, Any]] = (), **more: object) -> None:
        """Make the group of these tests."""
        request: dict[str, object] = {
            "MinSize": 0,
            "MaxSize": 10,
            "DesiredCapacity": size,
            "LaunchTemplate": TEMPLATE,
            "VPCZoneIdentifier": SUBNETS,
            "LifecycleHookSpecificationList": list(hooks),
        }
        self.call("CreateAutoScalingGroup", GROUP, **(request | more))
        self.pass_time(0)

    def pass_time(self, seconds: float) -> None:
        """Let time pass in steps of a second, then run the transitions that take no time."""
        for _ in range(int(seconds)):
            self.scaling.tick()
            self.clock.advance(timedelta(seconds=1))
        for _ in range(4):
            self.scaling.tick()

    def states(self) -> dict[str, str]:
        """The group's instances with their lifecycle states, as DescribeAutoScalingGroups shows them."""
        return {each["InstanceId"]: each["LifecycleState"] for each in self.describe()["Instances"]}

    def describe(self) -> dict[str, Any]:
        """The group, as DescribeAutoScalingGroups shows it."""
        answer: dict[str, Any] = self.call("DescribeAutoScalingGroups", None, AutoScalingGroupNames=[GROUP])
        group: dict[str, Any] = answer["AutoScalingGroups"][0]
        return group

    def complete(self, instance_id: str, result: str = "CONTINUE", hook: str = "etcd-launch") -> None:
        """Complete an instance's lifecycle action, and run the transitions that follow."""
        self.call(
            "CompleteLifecycleAction",
            LifecycleHookName=hook,
            InstanceId=instance_id,
            LifecycleActionResult=result,
        )
        self.pass_time(0)

    def create_in_service(self, *, size: int = 3, hooks: Collection[dict[str, Any]] = (), **more: object) -> list[str]:
        """Make a group whose instances are all in service, their launches continued; returns their ids."""
        self.create(size=size, hooks=hooks, **more)
        self.pass_time(2)
        for instance_id, state in self.states().items():
            if state == "Pending:Wait":
                self.complete(instance_id)
        self.pass_time(1)
        return list(self.states())

    def state_history(self, instance_id: str) -> list[str]:
        """The lifecycle states that the instance went through."""
        return [
            each["to"]
            for each in self.outbox.transitions
            if (each["kind"], each["instance"]) == ("lifecycle", instance_id)
        ]

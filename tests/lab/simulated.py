"""Calls the lab's Auto Scaling directly, with a fake clock."""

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
    """One group in the lab's model of Auto Scaling. Time passes only in ``pass_time``."""

    def __init__(self) -> None:
        self.clock = FakeClock(START)
        self.fleet = FakeEc2(self.clock)
        self.outbox = RecordingOutbox()
        self.scaling = auto_scaling(self.clock, self.fleet, self.outbox, Pace(1, 1, 1))

    def call(self, operation: str, name: str | None = GROUP, /, **request: object) -> dict[str, Any]:
        """Call an operation of the API. ``name`` is the group's name, or None if the operation takes no name."""
        if name:
            request = {"AutoScalingGroupName": name} | request
        return OPERATIONS[operation](self.scaling, request)

    def create(self, *, size: int = 3, hooks: Collection[dict[str, Any]] = (), **parameters: object) -> None:
        """Create the group. ``parameters`` are added to the request."""
        request: dict[str, object] = {
            "MinSize": 0,
            "MaxSize": 10,
            "DesiredCapacity": size,
            "LaunchTemplate": TEMPLATE,
            "VPCZoneIdentifier": SUBNETS,
            "LifecycleHookSpecificationList": list(hooks),
        }
        self.call("CreateAutoScalingGroup", GROUP, **(request | parameters))
        self.pass_time(0)

    def pass_time(self, seconds: float) -> None:
        """Let time pass in steps of a second, then run the transitions that take no time."""
        for _ in range(int(seconds)):
            self.scaling.tick()
            self.clock.advance(timedelta(seconds=1))
        for _ in range(4):
            self.scaling.tick()

    def states(self) -> dict[str, str]:
        """Return the lifecycle state of each of the group's instances."""
        return {instance["InstanceId"]: instance["LifecycleState"] for instance in self.describe()["Instances"]}

    def describe(self) -> dict[str, Any]:
        """Return the group's entry in the response of DescribeAutoScalingGroups."""
        response = self.call("DescribeAutoScalingGroups", None, AutoScalingGroupNames=[GROUP])
        return response["AutoScalingGroups"][0]

    def complete(self, instance_id: str, result: str = "CONTINUE", hook: str = "etcd-launch") -> None:
        """Complete an instance's lifecycle action, and run the transitions that follow."""
        self.call(
            "CompleteLifecycleAction",
            LifecycleHookName=hook,
            InstanceId=instance_id,
            LifecycleActionResult=result,
        )
        self.pass_time(0)

    def create_in_service(
        self, *, size: int = 3, hooks: Collection[dict[str, Any]] = (), **parameters: object
    ) -> list[str]:
        """Create the group, bring all its instances into service, and return their IDs."""
        self.create(size=size, hooks=hooks, **parameters)
        self.pass_time(2)
        for instance_id, state in self.states().items():
            if state == "Pending:Wait":
                self.complete(instance_id)
        self.pass_time(1)
        return list(self.states())

    def state_history(self, instance_id: str) -> list[str]:
        """Return the lifecycle states that an instance has gone through."""
        return [
            transition["to"]
            for transition in self.outbox.transitions
            if (transition["kind"], transition["instance"]) == ("lifecycle", instance_id)
        ]

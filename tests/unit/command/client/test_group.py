"""What keeps Auto Scaling from terminating instances, and late reads of the group's size."""

from collections.abc import Mapping
from typing import Any
from unittest.mock import Mock

import pytest

from etcd_aws.client.group import Group, Size, termination_blockers
from tests.fakes.fake_clock import FakeClock


def group(state: str = "InService", *, protected: bool = False, suspended: str = "AZRebalance") -> Mapping[str, Any]:
    return {
        "AutoScalingGroupName": "orders",
        "Instances": [{"InstanceId": "i-1", "LifecycleState": state, "ProtectedFromScaleIn": protected}],
        "SuspendedProcesses": [{"ProcessName": suspended, "SuspensionReason": "User suspended"}],
    }


@pytest.mark.parametrize("state", ["Pending:Wait", "InService", "Terminating:Wait"])
def test_an_ordinary_group_can_be_replaced(state: str) -> None:
    assert not list(termination_blockers(group(state)))


def test_protection_is_no_obstacle_once_the_termination_has_begun() -> None:
    assert not list(termination_blockers(group("Terminating:Wait", protected=True)))


@pytest.mark.parametrize(
    ("kept", "reason", "command"),
    [
        (group("Standby"), "i-1 is on standby", "exit-standby --auto-scaling-group-name orders --instance-ids i-1"),
        (
            group("Terminating:Retained"),
            "i-1 is retained",
            "terminate-instance-in-auto-scaling-group --instance-id i-1",
        ),
        (group(protected=True), "protected from scale-in", "--instance-ids i-1 --no-protected-from-scale-in"),
        (group(suspended="Terminate"), "suspended", "resume-processes"),
    ],
)
def test_each_obstacle_is_reported_with_the_command_that_removes_it(
    kept: Mapping[str, Any], reason: str, command: str
) -> None:
    (said,) = termination_blockers(kept)
    assert reason in said
    assert command in said


@pytest.mark.parametrize(("old_size_lasts_s", "expected_size"), [(20, 0), (3600, 3)])
def test_the_size_from_before_a_resize_is_believed_only_if_it_lasts(old_size_lasts_s, expected_size):
    clock = FakeClock()

    def describe(**_request):
        size = 3 if clock.monotonic() < old_size_lasts_s else 0
        return {"AutoScalingGroups": [{"DesiredCapacity": size}]}

    autoscaling = Mock(describe_auto_scaling_groups=describe)
    group = Group(Mock(client=lambda _: autoscaling), "etcd", clock)
    group.read()
    group.resize(Size(0, 0))

    assert group.read()["DesiredCapacity"] == expected_size

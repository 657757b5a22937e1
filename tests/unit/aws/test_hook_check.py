"""Missing lifecycle hooks are noticed."""

from __future__ import annotations

from typing import Any

import pytest

from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.core.model import Transition
from tests.unit.aws.stubs import SESSION, scripted

EC2 = SESSION.client("ec2")
NAMES = {Transition.LAUNCHING: "etcd-launch", Transition.TERMINATING: "etcd-terminate"}
BOTH = [
    {
        "LifecycleHookName": name,
        "LifecycleTransition": f"autoscaling:EC2_INSTANCE_{transition}",
        "DefaultResult": "ABANDON",
    }
    for name, transition in (("etcd-launch", "LAUNCHING"), ("etcd-terminate", "TERMINATING"))
]


def check(hooks: list[dict[str, Any]]) -> None:
    client = SESSION.client("autoscaling")
    with scripted(client) as stub:
        stub.add_response("describe_lifecycle_hooks", {"LifecycleHooks": hooks}, {"AutoScalingGroupName": "etcd"})
        AutoScalingInstanceGroup(autoscaling=client, ec2=EC2, name="etcd", hook_names=NAMES).check_hooks()


def test_unchanged_hooks_pass_the_check_and_other_hooks_are_ignored() -> None:
    check([*BOTH, {**BOTH[0], "LifecycleHookName": "warm-up"}])


@pytest.mark.parametrize(
    ("hooks", "named"),
    [
        (BOTH[:1], "hook is missing.*: etcd-terminate$"),
        ([], "hook is missing.*: etcd-launch, etcd-terminate$"),
        ([BOTH[0], {**BOTH[1], "DefaultResult": "CONTINUE"}], "not ABANDON: etcd-terminate$"),
        ([{**BOTH[0], "LifecycleTransition": BOTH[1]["LifecycleTransition"]}, BOTH[1]], "missing.*: etcd-launch$"),
    ],
)
def test_the_error_names_a_missing_or_changed_hook(hooks: list[dict[str, Any]], named: str) -> None:
    with pytest.raises(AwsError, match=named):
        check(hooks)


def test_a_failed_call_is_not_reported_as_a_missing_hook() -> None:
    client = SESSION.client("autoscaling")
    with scripted(client) as stub:
        stub.add_client_error("describe_lifecycle_hooks", "Throttling", "slow down")
        with pytest.raises(AwsError, match="DescribeLifecycleHooks for etcd failed: Throttling"):
            AutoScalingInstanceGroup(autoscaling=client, ec2=EC2, name="etcd", hook_names=NAMES).check_hooks()

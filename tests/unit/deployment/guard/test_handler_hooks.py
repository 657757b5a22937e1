"""Each manual change of the Auto Scaling group, followed by each kind of deployment."""

from dataclasses import asdict

import pytest

from etcd_aws_cluster.deployment import guard
from tests.support.guarded_settings import PLAIN
from tests.support.lambda_harness import LambdaHarness
from tests.support.manual_changes import BROKEN_HOOK, BROKEN_TERMINATE_HOOK, CHANGES, follow

ACCEPTED = ""


def properties(**changes):
    settings = asdict(PLAIN)
    return {
        "Size": "3",
        "LaunchTemplate": "lt-1:1",
        "Image": "ami-1",
        "Code": "first.zip",
        "Settings": settings,
    } | changes


DEPLOYMENTS = {
    "new launch template": (properties(LaunchTemplate="lt-2:1"), BROKEN_HOOK),
    "new version of the launch template": (properties(LaunchTemplate="lt-1:2"), BROKEN_HOOK),
    "maintenance window": (properties(LaunchTemplate="lt-2:1", Image="ami-2"), BROKEN_HOOK),
    "smaller size": (properties(Size="1"), BROKEN_TERMINATE_HOOK),
    "larger size": (properties(Size="5"), ()),
    "new code": (properties(Code="second.zip"), ()),
    "nothing but the hooks": (properties(), ()),
    "back to an older launch template": (properties(LaunchTemplate="lt-0:1"), ()),
}
"""The guard's new properties, and the changes after which it refuses them."""


@pytest.fixture
def deployed(monkeypatch):
    return LambdaHarness(monkeypatch)


def refusal(deployed, proposed, request_type="Update"):
    return deployed.send_request(guard.handle, request_type, proposed, properties())["problem"]


@pytest.mark.parametrize("deployment", DEPLOYMENTS)
@pytest.mark.parametrize("change", CHANGES)
def test_a_deployment_is_refused_until_the_hooks_that_it_needs_are_repaired(deployed, change, deployment):
    proposed, refused_after = DEPLOYMENTS[deployment]
    CHANGES[change](deployed.group)

    if change in refused_after:
        follow(refusal(deployed, proposed), deployed.group)
    assert refusal(deployed, proposed) == ACCEPTED


@pytest.mark.parametrize("deployment", DEPLOYMENTS)
def test_a_rollback_a_deletion_and_the_update_of_a_stopped_cluster_need_no_hook(deployed, deployment):
    proposed, _ = DEPLOYMENTS[deployment]
    CHANGES["both hooks deleted"](deployed.group)
    assert refusal(deployed, proposed, "Delete") == ACCEPTED

    deployed.stack_status = "UPDATE_ROLLBACK_IN_PROGRESS"
    assert refusal(deployed, proposed) == ACCEPTED

    deployed.stack_status = "UPDATE_IN_PROGRESS"
    deployed.stop()
    assert "hook" not in refusal(deployed, proposed)


def test_a_smaller_size_passes_if_it_may_be_a_rollback(deployed, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.deployment.guard.handler.is_rolling_back_from_vpc", lambda *_: None)
    CHANGES["both hooks deleted"](deployed.group)
    assert refusal(deployed, properties(Size="1")) == ACCEPTED

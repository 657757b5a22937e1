"""No accepted deployment, and no rollback of one, leaves a member that the functions cannot read."""

import itertools
import re
from typing import NamedTuple
from unittest.mock import Mock

import pytest
from botocore.exceptions import ClientError

from tests.support.lambda_harness import LambdaHarness
from tests.unit.deployment.guard.updates import (
    ACCEPTED,
    CURRENT_TEMPLATE,
    HTTPS,
    NEW_TEMPLATE,
    begin_rollback,
    delete_group,
    hide_stack_status,
    properties,
    refusal,
)

EARLIER_TEMPLATE = "lt-0:1"


class Ports(NamedTuple):
    """The two settings of a deployment."""

    http_port: int
    transition: bool = False
    release: str = "current"

    def __str__(self):
        return f"{self.release}:{self.http_port}:{self.transition}"

    @property
    def members_port(self):
        """The HTTP port of the members that this deployment launches, or 0."""
        return 0 if self.transition else self.http_port

    def can_read_members_of(self, other):
        return other.members_port in {0, self.http_port}

    def properties(self, template):
        settings = {"etcd_http_port": str(self.http_port), "http_port_transition": str(self.transition).lower()}
        resource = properties(template, top={"Code": self.release}, **HTTPS, **settings)
        if self == WITHOUT_THE_SETTINGS:
            for name in settings:
                del resource["Settings"][name]
        return resource


OFF = Ports(0)
ON = Ports(2382)
IN_TRANSITION = Ports(2382, transition=True)
WITHOUT_THE_SETTINGS = Ports(0, release="0.10.0")
VALUES = [Ports(port, transition) for port in (0, 2382, 2383) for transition in (False, True)]
PAIRS = list(itertools.product([WITHOUT_THE_SETTINGS, *VALUES], VALUES))
# During an update or its rollback, the functions of either deployment meet the members of either deployment.
SAFE_PAIRS = [(old, new) for old, new in PAIRS if old.can_read_members_of(new) and new.can_read_members_of(old)]
UNSAFE_PAIRS = [pair for pair in PAIRS if pair not in SAFE_PAIRS]


@pytest.fixture
def deployed(monkeypatch):
    return LambdaHarness(monkeypatch, scheme="https")


@pytest.fixture(params=["running", "stopped", "starting"])
def cluster(request, deployed):
    if request.param != "running":
        deployed.stop()
    if request.param == "starting":
        deployed.group.desired = 3
        deployed.group.advance()
    return deployed


def template_after(old, new):
    keeps_members = old.members_port == new.members_port and old.release == new.release
    return CURRENT_TEMPLATE if keeps_members else NEW_TEMPLATE


def update(cluster, old, new):
    """Return the guard's refusal of an update. Unless a test has changed that, all instances run ``old``."""
    return refusal(cluster, new.properties(template_after(old, new)), old.properties(CURRENT_TEMPLATE))


def go_back(cluster, *, failed, earlier):
    """Return the guard's refusal to undo an update that has replaced no instance."""
    return refusal(cluster, earlier.properties(CURRENT_TEMPLATE), failed.properties(template_after(earlier, failed)))


def go_back_after_refresh(cluster, *, failed, earlier):
    """Return the guard's refusal to undo an update that has replaced all instances."""
    return refusal(cluster, earlier.properties(EARLIER_TEMPLATE), failed.properties(CURRENT_TEMPLATE))


def steps_in(message):
    steps = re.findall(r"etcd:etcd_http_port=(\d+) with etcd:http_port_transition=(true|false)", message)
    return [Ports(int(port), transition == "true") for port, transition in steps]


def hide_launch_templates(cluster):
    throttled = ClientError({"Error": {"Code": "RequestLimitExceeded", "Message": ""}}, "DescribeLaunchTemplates")
    cluster.group.instances.describe_launch_templates = Mock(side_effect=throttled)


@pytest.mark.parametrize(("old", "new"), SAFE_PAIRS, ids=str)
def test_a_safe_change_and_its_rollbacks_are_accepted(cluster, old, new):
    assert update(cluster, old, new) == ACCEPTED

    for change_stack_status in (begin_rollback, hide_stack_status):
        change_stack_status(cluster)
        assert go_back(cluster, failed=new, earlier=old) == ACCEPTED
        assert go_back_after_refresh(cluster, failed=new, earlier=old) == ACCEPTED


@pytest.mark.parametrize(("old", "new"), UNSAFE_PAIRS, ids=str)
def test_an_unsafe_change_is_refused_with_steps_that_work(cluster, old, new):
    steps = steps_in(update(cluster, old, new))

    assert steps[-1:] == [new]
    for previous, step in itertools.pairwise([old, *steps]):
        assert update(cluster, previous, step) == ACCEPTED


@pytest.mark.parametrize(("old", "new"), UNSAFE_PAIRS, ids=str)
def test_a_refused_change_is_undone_by_a_deployment_or_a_rollback(cluster, old, new):
    assert go_back(cluster, failed=new, earlier=old) == ACCEPTED

    for change_aws in (begin_rollback, hide_stack_status, hide_launch_templates):
        change_aws(cluster)
        assert go_back(cluster, failed=new, earlier=old) == ACCEPTED


@pytest.mark.parametrize("fail_a_call", [hide_stack_status, hide_launch_templates])
@pytest.mark.parametrize(("old", "new"), [(OFF, ON), (ON, OFF)], ids=str)
def test_an_unsafe_change_is_refused_although_a_call_to_aws_fails(deployed, fail_a_call, old, new):
    fail_a_call(deployed)

    assert "cannot change" in update(deployed, old, new)


def test_the_steps_are_named_although_the_guard_can_no_longer_read_the_members(deployed):
    deployed.kill(0, 1, 2)

    assert steps_in(update(deployed, ON, OFF)) == [IN_TRANSITION, OFF]


def test_a_switch_that_failed_without_a_rollback_is_not_undone_by_removing_the_port(deployed):
    assert steps_in(go_back_after_refresh(deployed, failed=ON, earlier=OFF)) == [IN_TRANSITION, OFF]
    assert go_back_after_refresh(deployed, failed=ON, earlier=IN_TRANSITION) == ACCEPTED


def add_outdated_instance(cluster, lifecycle):
    """Let one instance in this lifecycle state run an earlier launch template, and return its ID."""
    instance_id = cluster.instances[0]
    match lifecycle:
        case "Pending:Wait":
            instance_id = cluster.group.launch()
        case "Standby":
            cluster.group.enter_standby(instance_id, is_replaced=True)
            cluster.group.advance()
        case "Terminating:Wait":
            cluster.group.terminate(instance_id)
    cluster.group.set_launch_template(instance_id, EARLIER_TEMPLATE)
    return instance_id


@pytest.mark.parametrize("lifecycle", ["InService", "Pending:Wait", "Standby", "Terminating:Wait"])
@pytest.mark.parametrize("new", [OFF, Ports(0, transition=True), Ports(2383, transition=True)], ids=str)
def test_the_port_stays_while_an_instance_may_use_it(deployed, lifecycle, new):
    instance_id = add_outdated_instance(deployed, lifecycle)

    assert f"may still use that port: {instance_id} ({lifecycle})." in update(deployed, IN_TRANSITION, new)


def test_the_steps_for_an_instance_on_standby_keep_the_groups_size(deployed):
    """Leaving standby increases the desired capacity, and neither a refresh nor a deployment lowers it again."""
    add_outdated_instance(deployed, "Standby")

    assert "reset the group's size to 3" in update(deployed, IN_TRANSITION, OFF)


def test_the_port_stays_while_a_cluster_starts_with_it(deployed):
    deployed.stop()
    instance_id = add_outdated_instance(deployed, "Pending:Wait")

    assert instance_id in update(deployed, IN_TRANSITION, OFF)


@pytest.mark.parametrize("change_stack_status", [begin_rollback, hide_stack_status])
def test_an_outdated_instance_blocks_neither_a_new_port_nor_its_rollback(deployed, change_stack_status):
    add_outdated_instance(deployed, "Standby")
    assert update(deployed, OFF, IN_TRANSITION) == ACCEPTED
    assert update(deployed, IN_TRANSITION, IN_TRANSITION) == ACCEPTED

    change_stack_status(deployed)
    assert go_back(deployed, failed=IN_TRANSITION, earlier=OFF) == ACCEPTED


def test_a_terminated_instance_does_not_keep_the_port(deployed):
    deployed.group.lose(add_outdated_instance(deployed, "Terminating:Wait"))

    assert update(deployed, IN_TRANSITION, OFF) == ACCEPTED


def test_a_deleted_group_does_not_keep_the_port(deployed):
    delete_group(deployed)

    assert update(deployed, IN_TRANSITION, OFF) == ACCEPTED


def test_the_port_is_removed_together_with_a_change_that_replaces_the_members(deployed):
    assert refusal(deployed, OFF.properties(NEW_TEMPLATE), IN_TRANSITION.properties(CURRENT_TEMPLATE)) == ACCEPTED

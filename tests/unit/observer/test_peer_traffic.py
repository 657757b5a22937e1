"""Members that only the controller cannot reach, for example after a change to a subnet's network ACL."""

from unittest.mock import patch

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.facts.model import InstanceId, Transition
from tests.fakes.etcd_hosts import CONTROLLER
from tests.support.statuses import printed, status
from tests.support.troubles import poll_every
from tests.world import World, formed


@pytest.fixture(autouse=True)
def _rare_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    poll_every(monkeypatch, 20)


def cut_off(world: World, instance_id: InstanceId) -> None:
    world.etcd.cut(world.zone(instance_id), CONTROLLER)


def with_learner_out_of_reach(size: int = 3) -> tuple[World, InstanceId]:
    """Return a cluster whose lost member was replaced in a zone that the controller cannot reach."""
    world = formed(size)
    zones = [world.zone(member) for member in world.group.in_service()]
    lost = next(member for member in world.group.in_service() if zones.count(world.zone(member)) == 1)
    world.group.lose(lost)
    cut_off(world, lost)
    world.live(minutes=3)
    (learner,) = world.group.held(Transition.LAUNCHING)
    assert world.zone(learner) == world.zone(lost)
    return world, learner


@pytest.mark.parametrize("is_leader", [False, True])
def test_a_voter_that_the_other_members_hear_is_kept(capsys: pytest.CaptureFixture[str], *, is_leader: bool) -> None:
    world = formed()
    voters = world.voters()
    member = world.leader() if is_leader else world.followers()[0]
    cut_off(world, member)

    with patch.object(world.store, "write", wraps=world.store.write) as write:
        for _ in range(10):
            world.cold_start()
            world.live(minutes=1)

    assert world.voters() == world.in_service() == voters
    assert write.call_count == 0
    assert world.telemetry.gauges[Metric.QUORUM_AT_RISK] == world.telemetry.gauges[Metric.MEMBER_COUNT_MISMATCH] == 1
    output = printed(capsys, status(world))
    assert f"{member} (CONTROLLER_CUT_OFF)\n  First: Terminate nothing." in output
    assert "QuorumAtRisk: " in output
    assert "what keeps the controller from replacing" not in output


def test_a_voter_that_nobody_hears_any_more_is_replaced() -> None:
    world = formed()
    member = world.followers()[0]
    world.etcd.hide(world.endpoint(member))
    world.live(minutes=5)

    world.etcd.hang(world.endpoint(member))
    world.live(minutes=5)
    assert member not in world.voters()
    assert world.is_as_desired()


def test_an_operator_can_replace_a_voter_that_is_out_of_reach() -> None:
    world = formed()
    world.group.launch_before_terminating()
    member = world.followers()[0]
    world.etcd.hide(world.endpoint(member))

    world.group.mark_unhealthy(member)
    world.live(minutes=6)
    assert member not in world.voters()
    assert world.is_as_desired()


def test_a_learner_that_is_out_of_reach_waits_for_the_network() -> None:
    world, learner = with_learner_out_of_reach()
    world.live(minutes=35)
    assert world.group.held(Transition.LAUNCHING) == [learner]
    assert world.run().reason == "CONTROLLER_CUT_OFF"

    world.etcd.repair_network()
    world.live(minutes=2)
    assert world.is_as_desired()


def test_a_learner_that_is_out_of_reach_times_out_during_an_instance_refresh() -> None:
    world, learner = with_learner_out_of_reach()
    with patch.object(world.group, "is_refreshing", return_value=True):
        world.live(minutes=17)
    assert learner not in world.group.held(Transition.LAUNCHING)


def test_a_learner_that_is_out_of_reach_does_not_hold_up_another_zone() -> None:
    world, learner = with_learner_out_of_reach(5)
    world.group.lose(next(member for member in world.followers() if world.zone(member) != world.zone(learner)))
    world.live(minutes=40)
    assert len(world.voters() & world.in_service()) == 4

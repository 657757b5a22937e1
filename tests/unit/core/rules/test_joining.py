"""How members join a cluster that has a quorum.

The table of single decisions is tests/unit/core/decisions/joining.py.

Also tests lambda_src/etcd_aws_cluster/core/rules/hooks.py.
"""

import pytest

from etcd_aws_cluster.core.facts.model import Result, Transition
from tests.builders import decide
from tests.fakes.fake_membership import FakeEtcd
from tests.support.troubles import change_status, endpoint
from tests.unit.core.decisions.joining import CASES, HTTPS_CASES
from tests.unit.core.decisions.views import HTTPS
from tests.world import World, formed


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision


@pytest.mark.parametrize("case", HTTPS_CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision_with_https(case):
    _, view, decision = case
    assert decide(view, HTTPS) == decision


def test_without_learners_the_quorum_survives_a_failure_during_an_addition() -> None:
    """Two of four voters are left. The new one is needed for a quorum, and starts only after it is published."""
    world = formed(version="2.3.8")
    add, lost = world.etcd.add_member, world.group.in_service()[0]

    def adding(*arguments: object, **named: object) -> None:
        add(*arguments, **named)  # type: ignore[arg-type]
        world.group.lose(lost)
        world.etcd.stop(lost)

    world.etcd.add_member = adding  # type: ignore[method-assign]
    world.group.desired = 4
    world.live(minutes=1)
    world.etcd.add_member = add  # type: ignore[method-assign]
    world.live(minutes=4)
    assert world.is_as_desired()


# Members of another cluster


def test_an_instance_that_starts_its_own_cluster_is_replaced() -> None:
    world = formed()
    world.group.desired = 4
    world.group.advance()
    (new_instance,) = world.group.held(Transition.LAUNCHING)
    world.boots[new_instance] = False
    url = f"http://{world.group.instances[new_instance].private_ip}:2380"
    stranger = FakeEtcd()
    stranger.form({"default": url}, token="another")
    change_status(
        world, new_instance, lambda r: stranger.read(r.endpoint) if world.group.instances[new_instance].is_up else r
    )
    world.live(minutes=4)
    assert (new_instance, Transition.LAUNCHING, Result.ABANDON) in world.group.completed
    assert world.is_as_desired()


# Members that were added by hand (docs/runbook.md#partial-failures)

OUTSIDE_THE_GROUP = "http://10.9.9.9:2380"


def with_member_added_by_hand(*, as_learner: bool) -> World:
    world = formed()
    world.etcd.add_member(endpoint(world, world.group.in_service()[0]), OUTSIDE_THE_GROUP, as_learner=as_learner)
    return world


@pytest.mark.parametrize("as_learner", [True, False], ids=["learner", "voter"])
def test_a_member_added_by_hand_that_never_starts_is_removed_after_the_join_timeout(*, as_learner: bool) -> None:
    world = with_member_added_by_hand(as_learner=as_learner)
    added_at = world.clock.now()

    world.live(minutes=2)
    assert len(world.cluster().members) == 4

    world.clock.sleep(added_at + world.policy.join_timeout.total_seconds() - world.clock.now())
    world.live(minutes=2)
    assert len(world.cluster().members) == 3


def test_a_voter_that_was_added_by_hand_and_has_started_stays_after_it_fails() -> None:
    world = with_member_added_by_hand(as_learner=False)
    assert world.etcd.start("by-hand", OUTSIDE_THE_GROUP)
    world.live(minutes=2)

    world.etcd.stop("by-hand")
    world.live(minutes=20)

    assert world.voters() == {"by-hand", *world.in_service()}

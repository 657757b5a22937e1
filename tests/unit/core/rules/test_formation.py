"""How a cluster forms, or is adopted.

The table of single decisions is tests/unit/core/decisions/formation.py.

Also tests lambda_src/etcd_aws_cluster/core/facts/hosts.py.
"""

import pytest

from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.core.stored.record import RecordState
from tests.builders import decide
from tests.unit.core.decisions.formation import CASES
from tests.world import World, formed


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision


def test_a_cluster_forms_however_far_apart_its_hosts_boot() -> None:
    world = World(desired=3)
    world.group.advance()
    late = world.group.held(Transition.LAUNCHING)
    for instance_id in late:
        world.boots[instance_id] = False
    for instance_id in late:
        world.boots[instance_id] = True
        world.live(minutes=2)
    world.live(minutes=2)
    assert world.is_as_desired()
    assert len(world.etcd.clusters) == 1


def test_instances_that_do_not_form_a_cluster_are_replaced() -> None:
    world = World(desired=3)
    world.group.advance()
    for instance_id in world.group.held(Transition.LAUNCHING):
        world.boots[instance_id] = False
    world.live(minutes=20)
    assert world.store.record is not None
    assert world.store.record.generation == 2
    assert world.is_as_desired()


def test_a_running_cluster_is_adopted_and_kept() -> None:
    world = formed()
    for name in ("record", "initial-cluster", "generations/1"):
        del world.store.parameters[name]
    world.live(minutes=2)
    assert world.store.record is not None
    assert world.store.record.state is RecordState.EXISTING
    world.group.lose(world.group.in_service()[0])
    world.live(minutes=5)
    assert world.is_as_desired()

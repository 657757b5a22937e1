"""What the planner decides without a quorum, and during an operator's pause.

The table of single decisions is tests/unit/core/decisions/planner.py.
"""

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.facts.model import Transition
from tests.builders import POLICY, decide
from tests.unit.core.decisions import (
    corruption,
    defragmentation,
    defragmentation_memory,
    final_snapshot,
    formation,
    joining,
    leaving,
    planner,
    replacing,
    scale_to_zero,
)
from tests.unit.core.decisions.views import HTTPS, paused
from tests.world import formed

TABLES = (
    (POLICY, corruption.CASES),
    (POLICY, defragmentation.CASES),
    (POLICY, defragmentation_memory.CASES),
    (POLICY, final_snapshot.CASES),
    (POLICY, formation.CASES),
    (POLICY, joining.CASES),
    (HTTPS, joining.HTTPS_CASES),
    (POLICY, leaving.CASES),
    (POLICY, planner.CASES),
    (POLICY, replacing.CASES),
    (HTTPS, replacing.HTTPS_CASES),
    (POLICY, scale_to_zero.CASES),
)
"""Each table in ``decisions/``, and the policy that its cases are decided with."""


@pytest.mark.parametrize("case", planner.CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision


def test_a_pause_prevents_membership_changes_in_every_situation() -> None:
    stopped = (
        "Add",
        "Promote",
        "Remove",
        "MoveLeadership",
        "Defragment",
        "MarkUnhealthy",
        "FormCluster",
        "AdoptCluster",
    )
    decisions = {sentence: decide(paused(view), policy) for policy, cases in TABLES for sentence, view, _ in cases}

    assert {sentence: decision for sentence, decision in decisions.items() if decision.startswith(stopped)} == {}


def test_the_controller_changes_nothing_during_a_pause_and_continues_afterwards() -> None:
    world = formed()
    before = world.voters()
    leaving, lost, _ = world.group.in_service()

    world.pause(minutes=180)
    world.group.lose(lost)
    world.group.terminate(leaving)
    world.live(minutes=179)  # much longer than each timeout; the world checks that no hook reaches its own

    assert world.voters() == before
    assert leaving in world.group.held(Transition.TERMINATING)
    joining = set(world.group.held(Transition.LAUNCHING))
    assert len(joining) == 2
    assert world.telemetry.gauges[Metric.PAUSED] == 1

    world.pause(minutes=0)
    world.live(minutes=10)

    assert world.is_as_desired()
    assert joining < world.in_service(), "the instances that had to wait were abandoned"
    assert world.telemetry.gauges[Metric.PAUSED] == 0

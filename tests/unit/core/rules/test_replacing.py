"""How dead hosts are replaced.

The table of single decisions is tests/unit/core/decisions/replacing.py.
"""

import pytest

from tests.builders import decide
from tests.unit.core.decisions.replacing import CASES, HTTPS_CASES
from tests.unit.core.decisions.views import HTTPS
from tests.world import formed


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision


@pytest.mark.parametrize("case", HTTPS_CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision_with_https(case):
    _, view, decision = case
    assert decide(view, HTTPS) == decision


@pytest.mark.parametrize("count", [1, 2])
def test_an_unresponsive_voter_is_removed_for_its_waiting_replacement(count: int) -> None:
    """The group launches first, and etcd accepts no new member beside an unresponsive voter."""
    world = formed(5)
    policy = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 120}
    world.group.api.update_auto_scaling_group(AutoScalingGroupName=world.group.name, InstanceMaintenancePolicy=policy)
    dead = world.group.in_service()[:count]
    for instance_id in dead:
        world.stop_for_good(instance_id)
    world.live(minutes=8)
    assert world.is_as_desired()
    assert world.in_service().isdisjoint(dead)

"""Which member is defragmented, and when.

The table of single decisions is tests/unit/core/decisions/defragmentation.py.
"""

import pytest

from etcd_aws_cluster.core.facts.model import MemberId
from tests.builders import decide
from tests.unit.core.decisions.defragmentation import CASES
from tests.world import formed


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision


GIB = 1024**3


def test_fragmented_databases_are_defragmented_one_by_one_and_the_leader_comes_last() -> None:
    world = formed()
    leader = world.cluster().members[world.cluster().leader_id or MemberId(0)].name
    world.etcd.fragment(world.cluster(), free_bytes=GIB)

    world.live(minutes=1)

    *first, moved, last = [c.partition(" ") for c in world.etcd.changes if not c.startswith(("add", "promote"))]
    assert {what for what, _, _ in first} == {"defragment"}
    assert len({name for _, _, name in first}) == 2
    assert moved[0] == "move_leadership"
    assert last == ("defragment", " ", leader)


def test_a_database_that_is_fragmented_again_is_defragmented_again() -> None:
    world = formed()
    for _ in range(2):
        world.etcd.fragment(world.cluster(), free_bytes=GIB)
        world.live(minutes=2)

    assert sum(change.startswith("defragment") for change in world.etcd.changes) == 6


def test_a_database_that_does_not_shrink_is_defragmented_once() -> None:
    world = formed()
    world.etcd.fragment(world.cluster(), free_bytes=GIB)
    world.etcd.fail_next("defragment")

    world.live(minutes=5)

    assert sum(decision.startswith("Act Defragment") for decision in world.telemetry.decisions) == 1

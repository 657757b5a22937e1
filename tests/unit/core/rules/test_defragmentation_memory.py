"""A member is defragmented only if its host has enough memory.

The table of single decisions is tests/unit/core/decisions/defragmentation_memory.py.
"""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.core.errors import AwsError
from tests.builders import decide
from tests.support.statuses import printed
from tests.support.troubles import REVISION, FullDatabase
from tests.unit.core.decisions.defragmentation_memory import CASES

GIB = 1024**3


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision


@pytest.mark.parametrize(
    ("keys", "live_percent", "recovers"),
    [(8_000, 70, False), (8_000, 5, True), (1_000_000, 70, True)],
    ids=["large values", "large values but little live data", "small values"],
)
def test_a_full_member_is_defragmented_only_if_that_fits_into_memory(keys, live_percent, recovers):
    full = FullDatabase()
    full.keys = keys
    full.compact(live_percent)
    full.world.live(minutes=3)

    assert len(full.defragmented) == (3 if recovers else 0)
    assert any("NOT_ENOUGH_MEMORY" in decision for decision in full.world.telemetry.decisions) is not recovers


def test_the_status_reports_why_nothing_is_defragmented_and_the_remedy(capsys):
    full = FullDatabase()
    full.keys = 8_000
    full.compact(70)
    full.world.live(minutes=1)

    output = printed(capsys, full.status())

    assert "may need 5734 MiB, and 3584 of its host's 4096 MiB are free (NOT_ENOUGH_MEMORY)" in output
    assert "First: Deploy an `etcd:instance_type` with more memory" in output


def test_an_idle_member_needs_memory_for_its_heap_to_grow_again():
    full = FullDatabase()
    full.keys = 8_000
    full.memory = {"memory_bytes": 1.1 * GIB, "heap_goal_bytes": 2 * GIB}
    full.compact(25)

    full.world.live(minutes=1)

    assert full.defragmented == []
    assert "may need 2048 MiB, and 1536 of its host's" in full.world.telemetry.decisions[-1]


def test_without_the_hosts_memory_a_full_member_is_defragmented():
    full = FullDatabase()
    full.keys = 8_000
    full.compact(70)
    full.world.group.memory_of = Mock(side_effect=AwsError("DescribeInstanceTypes: AccessDenied"))
    full.world.live(minutes=1)
    assert full.world.etcd.alarms == set()


def test_a_full_member_that_cannot_recount_is_not_refused_for_the_size_that_it_reports():
    full = FullDatabase()
    full.keys = 8_000
    full.world.etcd.version = "3.4.38"
    full.world.live(minutes=1)
    full.compact(5, revision=REVISION)
    assert full.status()["plan"]["reason"] == "DATABASE_FULL"

    full.world.live(minutes=1)
    assert (full.recounted, full.world.etcd.alarms) == ([], set())

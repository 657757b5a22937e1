"""How the members of terminating instances leave a cluster that has a quorum.

The table of single decisions is tests/unit/core/decisions/leaving.py.

Also tests lambda_src/etcd_aws_cluster/core/facts/raft_log.py.
Also tests lambda_src/etcd_aws_cluster/core/rules/removal.py.
Also tests lambda_src/etcd_aws_cluster/core/rules/waiting.py.
"""

import pytest

from tests.builders import decide
from tests.unit.core.decisions.leaving import CASES
from tests.world import formed


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision


def test_instances_that_get_a_new_root_volume_leave_and_join_one_by_one() -> None:
    world = formed()
    before = world.in_service()
    world.group.instances.on_new_volume = world.etcd.wipe
    world.group.api.start_instance_refresh(AutoScalingGroupName=world.group.name, Strategy="ReplaceRootVolume")
    world.live(minutes=12)
    assert world.in_service() == before
    assert world.is_as_desired()
    assert sorted(c.split()[0] for c in world.etcd.changes if "leadership" not in c) == [
        *["add_member"] * 3,
        *["promote_member"] * 3,
        *["remove_member"] * 3,
    ]

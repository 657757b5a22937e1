"""A member that is joining asks for no repair in the status, and hides no problem."""

import pytest

from etcd_aws_cluster.api.symptoms import Fault
from etcd_aws_cluster.status.function import add_alarms
from tests.support.statuses import GROUP, printed, status
from tests.world import World, formed

NO_CAPACITY = GROUP | {"launch_error": "No capacity."}
REPAIR = "Get its etcd running again, or fix what keeps the controller from replacing it"
FIX_LAUNCHES = "Fix what keeps the controller from replacing the voter"


def growing(old_size, new_size):
    """Return a cluster whose new hosts are still booting."""
    world = formed(old_size)
    world.boots |= {f"i-{number:04x}": False for number in range(old_size + 1, new_size + 1)}
    world.group.desired = new_size
    world.live(minutes=1)
    return world


@pytest.mark.parametrize(("sizes", "verdict"), [((3, 5), "is healthy"), ((1, 3), "is adding members")])
def test_healthy_growth_asks_for_no_repair(capsys, sizes, verdict):
    output = printed(capsys, status(growing(*sizes)))

    assert output.startswith(f"etcd {verdict}   ")
    assert "joining learner" in output
    assert " is joining, and not ready yet: " in output
    assert not any(word in output for word in ("unhealthy", "QuorumAtRisk", "First:"))


def test_a_member_that_was_promoted_a_moment_ago_is_joining(capsys):
    world = growing(3, 5)
    (learner,) = (member for member in world.cluster().members.values() if member.is_learner)
    world.boot("i-0004", world.store.record)
    world.etcd.promote_member(world.endpoint(world.leader()), learner.member_id)
    world.etcd.hang(world.endpoint("i-0004"))

    output = printed(capsys, status(world))

    assert output.startswith("etcd is adding members   3 of 4 voters healthy")
    assert "joining voter" in output
    assert REPAIR not in output
    assert FIX_LAUNCHES not in output


def test_the_hosts_of_a_new_cluster_are_joining(capsys):
    world = World(desired=0)
    world.boots |= dict.fromkeys(["i-0001", "i-0002", "i-0003"], False)
    world.group.desired = 3
    world.live(minutes=1)

    output = printed(capsys, status(world))

    assert output.count("joining voter") == 3
    assert "unhealthy" not in output


@pytest.mark.parametrize(
    "problem",
    [
        {"alarms_in_cloudwatch": ["QuorumAtRisk"]},
        {"alarms": ["QuorumAtRisk", "MemberCountMismatch"]},
        {"group": NO_CAPACITY},
        {"paused": {"until": "2023-11-15T00:00:00+00:00", "reason": "test"}},
        {"setup": {"pending": [], "problems": ["DNS"]}},
        {"failing": [{"instance": "i-0001", "fault": Fault.SLOW_DISK.value, "obstacle": None}]},
    ],
    ids=["paged", "another alarm", "failed launch", "paused", "setup", "failing member"],
)
def test_growth_does_not_hide_a_problem(capsys, problem):
    output = printed(capsys, status(growing(1, 3)) | problem)

    assert output.startswith("etcd is DEGRADED")
    first_step = FIX_LAUNCHES if problem.get("group") == NO_CAPACITY else REPAIR
    assert first_step in output


def test_growth_does_not_hide_a_failed_voter(capsys):
    world = growing(3, 5)
    failed = world.followers()[0]
    world.stop_for_good(failed)

    output = printed(capsys, status(world))

    assert output.startswith("etcd is DEGRADED")
    assert f"{failed} is unhealthy" in output
    assert "i-0004 is joining" in output


def test_a_member_that_is_overdue_is_unhealthy(capsys):
    output = printed(capsys, add_alarms(status(growing(3, 5)), ["JoinTimeout"]))

    assert "i-0004 is unhealthy" in output
    assert "joining" not in output

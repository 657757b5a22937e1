"""A member that responds between its crashes, and restarts that must replace nobody.

Also tests lambda_src/etcd_aws_cluster/status/restarts.py.
"""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock, patch

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.core.stored.record import ClusterRecord
from tests.fakes.fake_group import FakeGroup
from tests.support.statuses import printed, status
from tests.support.troubles import change_status, poll_every
from tests.unit.core.restarting_voters import replaced, restart
from tests.world import formed


@pytest.fixture(autouse=True)
def _rare_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    poll_every(monkeypatch, 5)  # shorter than any member's time between two crashes


@pytest.mark.parametrize("launches_first", [False, True])
@pytest.mark.parametrize(("down_s", "up_s"), [(100, 10), (45, 25), (5, 6)])
def test_a_member_that_keeps_crashing_is_replaced(down_s: int, up_s: int, *, launches_first: bool) -> None:
    world = formed()
    if launches_first:
        world.group.launch_before_terminating()
    member = world.followers()[0]
    world.flap(member, down_s=down_s, up_s=up_s)

    for _ in range(20):
        world.group.advance()
        world.let_hosts_act()
        world.cold_start()
        began = world.clock.now()
        world.run()
        world.clock.advance(timedelta(seconds=began + 60 - world.clock.now()))

    assert (
        f"Act MarkUnhealthy KEEPS_RESTARTING {member} started etcd 5 times within 30 minutes"
        in world.telemetry.decisions
    )
    assert replaced(world) == [member]
    assert world.is_as_desired()
    assert member not in world.voters()


def test_a_restarting_voter_that_is_down_makes_room_for_a_replacement_that_launched_first() -> None:
    world = formed()
    world.group.launch_before_terminating()
    member = world.followers()[0]
    restart(world, member, times=5)
    world.stop_for_good(member)

    world.group.advance()
    world.run(run_s=20)
    assert member not in world.voters()


def test_the_fifth_start_replaces_the_member_and_the_log_says_why(capsys: pytest.CaptureFixture[str]) -> None:
    world = formed()
    world.live(minutes=31)
    world.telemetry.replacement = Mock()
    member = world.followers()[0]
    restart(world, member, times=4)
    assert not replaced(world)

    world.etcd.restart(member)
    found = status(world)
    assert not found["well"]
    assert (found["plan"]["action"], found["plan"]["reason"]) == ("MarkUnhealthy", "KEEPS_RESTARTING")
    assert f"{member} keeps restarting: it started etcd 5 times within 30 minutes" in printed(capsys, found)

    world.live(minutes=3)
    world.telemetry.replacement.assert_called_once_with(f"{member} started etcd 5 times within 30 minutes")
    found = status(world)
    assert found["well"]
    assert f"{member} was replaced because it kept restarting" in printed(capsys, found)


def test_rolling_restarts_replace_nobody() -> None:
    world = formed()
    members = world.group.in_service()
    for _ in range(7):
        for member in members:
            restart(world, member)

    assert not replaced(world)
    assert "has restarted too" in status(world)["restarting"][0]["obstacle"]


@pytest.mark.parametrize("size", [1, 2])
def test_a_cluster_that_tolerates_no_failure_keeps_its_members(size: int) -> None:
    world = formed(size)
    restart(world, world.leader(), times=6)
    assert not replaced(world)
    assert status(world)["restarting"][0]["obstacle"] == "the cluster has fewer than three voters"


def test_nobody_is_replaced_for_restarts_while_another_voter_is_unhealthy() -> None:
    world = formed(5)
    member, other, *_ = world.followers()
    change_status(world, other, lambda found: replace(found, members=None, error="timeout"))
    restart(world, member, times=6)
    assert member not in replaced(world)


def test_nobody_is_replaced_for_restarts_while_a_voter_is_missing() -> None:
    world = formed()
    world.group.desired = 5
    restart(world, world.followers()[0], times=6)
    assert not replaced(world)


@pytest.mark.parametrize("remove", [FakeGroup.terminate, FakeGroup.mark_unhealthy], ids=["leaving", "marked unhealthy"])
def test_nobody_is_replaced_for_restarts_while_another_instance_is_on_its_way_out(remove) -> None:
    world = formed()
    member, other = world.followers()
    restart(world, member, times=4)

    remove(world.group, other)  # Auto Scaling has not launched its replacement yet
    restart(world, member)

    assert not replaced(world)
    assert other in world.voters()
    assert status(world)["restarting"][0]["obstacle"] == "another instance is joining or leaving"


def test_a_member_that_has_recovered_is_kept_when_the_obstacle_ends() -> None:
    world = formed()
    world.group.desired = 5
    restart(world, world.followers()[0], times=6)
    world.clock.advance(timedelta(minutes=5))
    world.group.desired = 3
    world.live(minutes=2)

    assert not replaced(world)
    assert status(world)["well"]


def test_at_most_one_member_is_replaced_in_six_hours(capsys: pytest.CaptureFixture[str]) -> None:
    world = formed(5)
    first, second, *_ = world.followers()
    restart(world, first, times=5)
    world.live(minutes=3)

    world.clock.advance(timedelta(hours=5, minutes=40))
    restart(world, second, times=6)
    assert replaced(world) == [first]
    assert f"because {first} was replaced for the same reason" in printed(capsys, status(world))
    assert world.telemetry.gauges[Metric.MEMBER_COUNT_MISMATCH] == 1

    restart(world, second, times=20)
    assert replaced(world) == [first, second]


def test_a_replacement_whose_call_has_failed_is_tried_again() -> None:
    world = formed()
    member = world.followers()[0]
    with patch.object(world.group, "mark_unhealthy", side_effect=AwsError("throttled")):
        restart(world, member, times=12)

    restart(world, member)
    world.live(minutes=3)
    assert member not in world.voters()


def test_a_run_keeps_watching_while_members_keep_restarting() -> None:
    world = formed()
    restart(world, *world.group.in_service(), times=5)
    for member in world.group.in_service():
        world.etcd.restart(member)
    crash_at = world.clock.now() + 20

    def crash_for_a_while() -> None:
        if crash_at <= world.clock.now() < crash_at + 9:
            for member in world.group.in_service():
                world.etcd.stop(member)
        else:
            world.let_hosts_act()

    world.clock.on_advance = crash_for_a_while
    assert world.run().reason == "SETTLED"
    assert world.telemetry.gauges[Metric.QUORUM_LOST] == 1


def test_nobody_is_replaced_if_the_record_has_no_room_for_the_limit() -> None:
    world = formed()
    with patch.object(ClusterRecord, "has_room", return_value=False):
        restart(world, world.followers()[0], times=6)
    assert not replaced(world)

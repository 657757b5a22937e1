"""While the scaling process Launch is suspended, the controller gives up no voter that serves. All else continues."""

import pytest

from tests.support.failing_voters import leak_slowly, run_on_schedule, slow_down
from tests.support.operations import count_running, with_data
from tests.support.statuses import status
from tests.support.troubles import poll_every
from tests.unit.core.restarting_voters import replaced, restart


@pytest.fixture
def world(monkeypatch):
    poll_every(monkeypatch, 20)
    world = with_data()
    world.group.suspend_launches()
    return world


def keep_restarting(world, member):
    world.flap(member, down_s=5, up_s=50)


@pytest.mark.parametrize(
    ("fail", "status_key"), [(slow_down, "failing"), (leak_slowly, "failing"), (keep_restarting, "restarting")]
)
def test_a_faulty_voter_stays_until_launches_resume(world, fail, status_key):
    member = world.followers()[0]
    fail(world, member)

    run_on_schedule(world, minutes=12)
    assert not replaced(world)
    assert "Launch is suspended" in status(world)[status_key][0]["obstacle"]

    world.group.api.resume_processes(AutoScalingGroupName="etcd")
    run_on_schedule(world, minutes=8)
    assert replaced(world) == [member]
    assert world.is_as_desired()


def test_a_cluster_with_a_slow_voter_survives_the_loss_of_another(world):
    slow, other = world.followers()
    slow_down(world, slow)
    run_on_schedule(world, minutes=20)

    world.group.lose(other)
    run_on_schedule(world, minutes=2)

    assert world.write()


def test_another_suspended_process_keeps_no_voter(world):
    world.group.api.resume_processes(AutoScalingGroupName="etcd")
    world.group.api.suspend_processes(AutoScalingGroupName="etcd", ScalingProcesses=["HealthCheck"])
    member = world.followers()[0]

    restart(world, member, times=5)

    assert replaced(world) == [member]


def test_a_dead_member_is_still_removed(world):
    member = world.followers()[0]
    world.stop_for_good(member)
    run_on_schedule(world, minutes=5)
    assert member not in world.voters()


def test_an_instance_that_an_operator_terminates_still_leaves(world):
    member = world.followers()[0]
    world.group.terminate(member)
    run_on_schedule(world, minutes=12)
    assert member not in world.voters()


@pytest.mark.parametrize("size", [1, 0])
def test_the_group_still_shrinks(world, size):
    world.group.desired = size
    run_on_schedule(world, minutes=4)
    assert count_running(world) == size

"""A launching instance that somebody has stopped is given up, so that it does not block its place.

Also tests lambda_src/etcd_aws_cluster/observer/stopped_launches.py.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.core.facts.model import Result, Transition
from tests.builders import a_member, a_view, an_instance, decide, iid
from tests.support.failing_voters import run_on_schedule
from tests.support.operations import deploy, has_all_data, with_data
from tests.support.troubles import poll_every

JOIN_TIMEOUT_MIN = 15


@pytest.fixture
def world(monkeypatch):
    poll_every(monkeypatch, 20)
    return with_data()


def abandoned(world):
    return [instance_id for instance_id, _, result in world.group.completed if result is Result.ABANDON]


def set_state(world, instance_ids, state):
    for instance_id in instance_ids:
        world.group.instances.set_state(instance_id, state)
    world.let_hosts_act()


def stop_launches(world, state="stopped"):
    """Let the group launch what it lacks, stop those instances before the controller sees them, and return them."""
    world.group.advance()
    launching = world.group.held(Transition.LAUNCHING)
    set_state(world, launching, state)
    return launching


def stop_replacement_of_lost_host(world, state="stopped"):
    world.group.lose(world.followers()[0])
    world.group.advance()
    (replacement,) = stop_launches(world, state)
    return replacement


@pytest.mark.parametrize("state", ["stopped", "stopping"])
def test_a_stopped_launch_is_replaced_after_the_join_timeout(world, state):
    replacement = stop_replacement_of_lost_host(world, state)

    run_on_schedule(world, minutes=JOIN_TIMEOUT_MIN - 1)
    assert not abandoned(world)
    run_on_schedule(world, minutes=2)
    assert abandoned(world) == [replacement]

    run_on_schedule(world, minutes=3)
    assert world.is_as_desired()
    assert has_all_data(world)


def test_a_launch_that_is_started_again_in_time_joins(world):
    replacement = stop_replacement_of_lost_host(world)
    run_on_schedule(world, minutes=5)

    set_state(world, [replacement], "running")
    run_on_schedule(world, minutes=2)

    assert replacement in world.in_service()


def test_an_old_instance_from_a_warm_pool_joins_although_late_reads_show_it_as_stopped(world):
    replacement = stop_replacement_of_lost_host(world)
    world.group.instances[replacement].launched_at -= 24 * 3600
    world.group.freeze()
    set_state(world, [replacement], "running")

    world.run(run_s=20)
    world.clock.advance(timedelta(seconds=20))
    world.run(run_s=20)
    world.group.thaw()
    run_on_schedule(world, minutes=2)

    assert not abandoned(world)
    assert replacement in world.in_service()


@pytest.mark.parametrize("interruption", ["cold start", "another state"])
def test_the_minute_begins_again_after_an_interruption(world, interruption):
    replacement = stop_replacement_of_lost_host(world)
    world.group.instances[replacement].launched_at -= 24 * 3600
    world.run(run_s=20)
    world.clock.advance(timedelta(minutes=1))
    if interruption == "cold start":
        world.cold_start()
    else:
        world.group.instances.forgotten.add(replacement)
        world.run(run_s=0)
        world.group.instances.forgotten.clear()

    world.run(run_s=20)
    assert not abandoned(world)
    run_on_schedule(world, minutes=2)
    assert abandoned(world) == [replacement]


def test_a_paused_controller_gives_up_no_launch(world):
    stop_replacement_of_lost_host(world)
    world.pause(minutes=60)
    run_on_schedule(world, minutes=JOIN_TIMEOUT_MIN + 2)
    assert not abandoned(world)


def test_a_stopped_instance_with_a_member_is_timed_from_when_it_got_the_member():
    instances = [an_instance(1), an_instance(2), an_instance(3), an_instance(4, "Pending:Wait", ec2="stopped")]
    members = [a_member(1), a_member(2), a_member(3), a_member(4, learner=True, started=False)]
    view = replace(a_view(instances, members=members, desired=4), stopped_launches=frozenset({iid(4)}))
    assert decide(view).startswith("Wait: LEARNER_CATCHING_UP")


def test_a_refresh_whose_instances_are_stopped_is_cancelled_and_costs_no_voter(world):
    voters = world.voters()
    deploy(world)
    for _ in range(JOIN_TIMEOUT_MIN + 4):
        stop_launches(world)
        run_on_schedule(world, minutes=1)

    assert not world.group.is_refreshing()
    assert world.voters() == voters


@pytest.mark.parametrize("is_cold", [False, True], ids=["warm", "cold"])
def test_a_night_in_which_a_scheduler_stops_all_instances_costs_no_voter(world, is_cold):
    members = world.in_service()
    set_state(world, members, "stopped")
    for _ in range(30):
        stop_launches(world)
        world.run(run_s=20)
        world.clock.advance(timedelta(minutes=20))
    assert len(world.group.held(Transition.LAUNCHING)) == 3
    assert not abandoned(world), "without a quorum, each further instance would be stopped too"

    if is_cold:
        world.cold_start()
    set_state(world, members, "running")
    for _ in range(15):
        run_on_schedule(world, minutes=1)
        assert len(world.voters()) >= 3

    assert len(abandoned(world)) == 3
    assert world.is_as_desired()
    assert has_all_data(world)

"""Which symptoms count as a fault of a voter, and for how long."""

import math
from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.api.symptoms import Fault
from etcd_aws_cluster.core.facts.policy import Policy
from tests.fakes.etcd_hosts import FAST_SYNC_S
from tests.support.failing_voters import (
    blocked_network,
    lack_voters,
    leak_quickly,
    leak_slowly,
    many_open_files,
    replaced,
    run_on_schedule,
    slow_down,
)
from tests.support.statuses import status
from tests.support.troubles import poll_every
from tests.world import formed


@pytest.fixture(autouse=True)
def _rare_polls(monkeypatch):
    poll_every(monkeypatch, 20)


def slow_but_usable(world, member):
    world.etcd.slow_disk(member, 0.49)


def load_on_another_member(world, member):
    slow_down(world, member)
    world.etcd.slow_disk(world.followers()[1], 0.065)


def load_on_all_members(world, _member):
    for voter in world.voters():
        slow_down(world, voter)


def report_metrics(world, member, **changes):
    read_metrics = world.etcd.read_metrics
    endpoint = world.endpoint(member)
    world.etcd.read_metrics = lambda at: replace(read_metrics(at), **changes) if at == endpoint else read_metrics(at)


def snapshot(world, member):
    slow_down(world, member)
    world.etcd.sends_snapshot.add(member)


def defragmentation(world, member):
    slow_down(world, member)
    report_metrics(world, member, is_defragmenting=True)


def defragmentation_of_etcd_3_4(world, member):
    slow_down(world, member)
    read = world.etcd.read
    endpoint = world.endpoint(member)

    def read_without_status(at):
        status = read(at)
        if at != endpoint:
            return status
        return replace(status, version="3.4.44", cluster_id=None, member_id=None, members=None, error="timeout")

    world.etcd.read = read_without_status


def another_member_without_metrics(world, member):
    slow_down(world, member)
    report_metrics(world, world.leader(), wal_syncs=0)


def blocked_network_with_ordinary_load(world, member):
    world.etcd.leak_connections(member, share=0.89)
    run_on_schedule(world, minutes=1)
    blocked_network(world, member)


def blocked_network_with_steady_high_load(world, member):
    world.etcd.leak_connections(member, share=0.98)
    run_on_schedule(world, minutes=11)
    blocked_network(world, member)


def hang_once(world, member):
    """One request hangs, as it does if the network is blocked while the request is under way."""
    world.etcd.exhaust_connections(member)
    world.run(run_s=0)
    world.etcd.leak_connections(member, share=0.01)
    world.clock.advance(timedelta(seconds=5))


def blocked_network_during_a_request_to_a_slow_member(world, member):
    world.etcd.slow_disk(member, math.inf)
    world.run(run_s=0)
    world.etcd.slow_disk(member, FAST_SYNC_S)
    world.clock.advance(timedelta(seconds=5))
    blocked_network_during_a_request(world, member)


def blocked_network_during_two_requests(world, member):
    for _ in range(2):
        world.etcd.repair_network()
        blocked_network_during_a_request(world, member)
        run_on_schedule(world, minutes=1)


def blocked_network_during_a_request(world, member):
    hang_once(world, member)
    blocked_network(world, member)


def blocked_network_after_a_leak_has_ended(world, member):
    leak_quickly(world, member)
    world.etcd.restart(member)
    run_on_schedule(world, minutes=1)
    blocked_network(world, member)


def blocked_network_after_etcd_has_stopped(world, member):
    leak_slowly(world, member)
    run_on_schedule(world, minutes=1)
    world.etcd.stop(member)
    world.run(run_s=0)
    world.let_hosts_act()
    blocked_network(world, member)


def standby(world, member):
    world.group.enter_standby(member)
    world.group.advance()
    slow_down(world, member)


@pytest.mark.parametrize(
    "cause",
    [
        slow_but_usable,
        load_on_another_member,
        load_on_all_members,
        snapshot,
        defragmentation,
        defragmentation_of_etcd_3_4,
        another_member_without_metrics,
        blocked_network,
        blocked_network_with_ordinary_load,
        blocked_network_with_steady_high_load,
        blocked_network_during_a_request,
        blocked_network_during_a_request_to_a_slow_member,
        blocked_network_during_two_requests,
        blocked_network_after_a_leak_has_ended,
        blocked_network_after_etcd_has_stopped,
        many_open_files,
        standby,
    ],
)
def test_a_similar_symptom_is_no_fault_and_costs_no_voter(cause):
    world = formed()
    voters = world.voters()
    cause(world, world.followers()[0])

    run_on_schedule(world, minutes=8)

    assert world.voters() == voters
    assert not replaced(world)
    assert {timer.fault for timer in world.store.record.faults.values()} <= {Fault.MANY_OPEN_FILES}


def test_one_fast_minute_begins_the_five_minutes_again():
    world = formed()
    member = world.followers()[0]
    for _ in range(3):
        slow_down(world, member)
        run_on_schedule(world, minutes=4)
        world.etcd.slow_disk(member, FAST_SYNC_S)
        run_on_schedule(world, minutes=1)
    assert not replaced(world)


def test_time_without_readings_does_not_count():
    world = formed()
    slow_down(world, world.followers()[0])
    run_on_schedule(world, minutes=3)
    world.clock.advance(timedelta(minutes=10))
    run_on_schedule(world, minutes=4)
    assert not replaced(world)


def test_a_member_that_only_hangs_is_left_to_its_grace_period():
    world = formed(policy=Policy(unresponsive_grace=timedelta(minutes=5)))
    member = world.followers()[0]
    world.etcd.leak_connections(member, share=0.95)
    run_on_schedule(world, minutes=1)
    world.etcd.hang(world.endpoint(member))
    run_on_schedule(world, minutes=8)
    assert member not in world.voters()
    assert world.store.record.fault_replacement is None


def test_the_five_minutes_begin_again_after_a_pause():
    world = formed()
    slow_down(world, world.followers()[0])
    world.pause(minutes=8)
    run_on_schedule(world, minutes=7)
    assert status(world)["failing"][0]["obstacle"] == "the controller is paused"
    run_on_schedule(world, minutes=5)
    assert not replaced(world)
    run_on_schedule(world, minutes=2)
    assert replaced(world)


def test_a_disk_that_was_slow_for_long_needs_a_fresh_reading():
    world = formed(5)
    slow_down(world, world.followers()[0])
    lack_voters(world)
    run_on_schedule(world, minutes=8)

    world.group.desired = 5
    world.cold_start()
    run_on_schedule(world, minutes=1)
    assert not replaced(world)
    run_on_schedule(world, minutes=1)
    assert replaced(world)

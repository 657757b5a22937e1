"""Which starts of a member count as restarts, and how the record keeps them."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

import pytest

from etcd_aws_cluster.core.stored.record import MAX_BYTES, ClusterRecord, Replacement
from tests.support.statuses import status
from tests.support.troubles import poll_every
from tests.unit.core.restarting_voters import replaced, restart
from tests.world import formed


@pytest.fixture(autouse=True)
def _rare_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    poll_every(monkeypatch, 5)  # shorter than any member's time between two crashes


def test_restarts_that_are_far_apart_replace_nobody() -> None:
    world = formed()
    member = world.followers()[0]
    for _ in range(8):
        world.clock.advance(timedelta(minutes=7))
        restart(world, member)
    assert not replaced(world)


def test_timeouts_replace_nobody() -> None:
    world = formed()
    endpoint = world.endpoint(world.followers()[0])
    for _ in range(10):
        world.etcd.hang(endpoint)
        world.run(run_s=0)
        world.clock.advance(timedelta(seconds=50))
        world.run(run_s=0)
        world.etcd.heal(endpoint)
        world.run()
    assert not replaced(world)


def test_a_start_time_that_wavers_with_the_hosts_clock_is_no_restart() -> None:
    world = formed()
    process = world.etcd.processes[world.followers()[0]]
    for _ in range(5):
        process.started_at += 1
        world.live(minutes=1)
    assert len(world.store.record.starts[process.name]) <= 2


def test_restarts_during_a_pause_do_not_count() -> None:
    world = formed()
    member = world.followers()[0]
    world.pause(minutes=60)
    restart(world, member, times=6)
    world.pause(minutes=0)
    world.live(minutes=2)
    assert not replaced(world)


def test_restarts_on_standby_do_not_count() -> None:
    world = formed()
    member = world.followers()[0]
    world.group.enter_standby(member)
    world.group.advance()
    restart(world, member, times=6)
    assert not status(world)["restarting"]


def test_a_start_costs_one_write_and_its_expiry_none() -> None:
    world = formed()
    with patch.object(world.store, "write", wraps=world.store.write) as write:
        restart(world, world.followers()[0])
        assert write.call_count == 1

        world.live(minutes=5)  # the next comparison of the members' data is recorded too
        write.reset_mock()
        world.clock.advance(timedelta(hours=1))
        world.live(minutes=1)
        assert write.call_count == 0


def test_a_full_record_drops_the_starts_and_keeps_the_limit() -> None:
    record = formed().store.record
    member = record.members[0]
    note = Replacement(member.instance, record.created_at)
    record = replace(record, starts={}, matching_lineages={member.member_id: "1-0"}, restart_replacement=note)
    padding = "x" * (MAX_BYTES - len(record.to_json()))
    full = replace(record, group_arn=record.group_arn + padding)
    too_full = replace(full, starts={member.instance: (record.created_at,)})

    assert ClusterRecord.from_json(too_full.to_json()) == too_full.as_stored() == full

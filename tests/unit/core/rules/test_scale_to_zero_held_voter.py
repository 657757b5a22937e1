"""A stop is timed from its first attempt, and a held voter's hook from when that voter began to leave."""

from datetime import UTC, datetime, timedelta

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.facts.policy import Policy
from tests.support.failing_voters import run_on_schedule
from tests.support.held_voters import hold_voter, slow_down_final_snapshots, wait
from tests.support.operations import count_running, with_data
from tests.support.troubles import poll_every

PAGES = (Metric.DATA_NOT_SAVED, Metric.CHANGES_REFUSED, Metric.QUORUM_LOST)


@pytest.fixture(autouse=True)
def _rare_polls(monkeypatch):
    poll_every(monkeypatch, 20)


def pages_of_next_minute(world):
    world.telemetry.gauges.clear()
    run_on_schedule(world, minutes=1)
    return {metric for metric in PAGES if world.telemetry.gauges.get(metric)}


def stop_and_cancel(world):
    world.backups.failures = [RuntimeError("S3 refuses")] * 99
    world.group.desired = 0
    run_on_schedule(world, minutes=2)
    world.group.desired = 3
    world.backups.failures = []
    run_on_schedule(world, minutes=1)
    assert world.write()


@pytest.mark.parametrize("was_cancelled", [False, True])
def test_a_scheduled_stop_with_a_held_voter_pages_nobody(was_cancelled):
    world = with_data()
    hold_voter(world)
    if was_cancelled:
        stop_and_cancel(world)
        wait(world, minutes=30)
    slow_down_final_snapshots(world, 5 * 60)

    world.group.desired = 0
    for _ in range(8):
        world.cold_start()
        assert not pages_of_next_minute(world)

    assert count_running(world) == 0
    assert world.backups.stored[world.store.record.next_snapshot.version] == world.written


@pytest.mark.parametrize("has_held_voter", [False, True])
def test_attempts_that_each_fail_after_some_minutes_page_after_16_minutes(has_held_voter):
    world = with_data()
    if has_held_voter:
        hold_voter(world)
    slow_down_final_snapshots(world, 3 * 60 + 55)  # it fails between two runs, and the next run begins a new attempt
    world.backups.failures = [RuntimeError("S3 refuses")] * 99

    world.group.desired = 0
    pages = [pages_of_next_minute(world) for _ in range(24)]

    assert len(world.backups.failures) <= 99 - 4
    assert pages[:15] == [set()] * 15
    assert all(Metric.DATA_NOT_SAVED in minute for minute in pages[17:])


def test_a_stop_reports_the_hook_deadline_of_the_held_voter():
    world = with_data()
    hold_voter(world)
    (leaving_since,) = world.store.record.leaving_since.values()
    slow_down_final_snapshots(world, 5 * 60)

    world.group.desired = 0
    run_on_schedule(world, minutes=1)

    deadline = datetime.fromtimestamp(leaving_since, UTC) + world.policy.longest_hook
    assert world.telemetry.decisions[-1].endswith(f"termination until {deadline:%Y-%m-%d %H:%M} UTC")


def test_after_a_cancelled_stop_a_held_voter_still_leaves_before_aws_terminates_it():
    world = with_data(policy=Policy(group_is_attached=True, longest_hook=timedelta(hours=2)))
    world.group.retains_abandoned = False
    hold_voter(world)
    ((held, leaving_since),) = world.store.record.leaving_since.items()

    stop_and_cancel(world)
    assert world.store.record.leaving_since[held] == leaving_since
    while held in world.voters():
        assert world.clock.now() < leaving_since + world.policy.longest_hook.total_seconds()
        world.clock.advance(timedelta(minutes=5))
        run_on_schedule(world, minutes=1)

    assert world.write()

"""A repair of corrupt data: how long it blocks writes, what it costs while it waits, and that it pages.

Also tests lambda_src/etcd_aws_cluster/controller/run_metrics.py.
"""

import io
import json
from contextlib import redirect_stdout, suppress
from datetime import timedelta
from unittest.mock import Mock, patch

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.errors import AwsError, EtcdError
from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.core.stored.record import FinalSnapshot
from etcd_aws_cluster.runtime.telemetry import Telemetry, metrics
from tests.support.operations import request_restore, stored_record, with_compared_data
from tests.world import POLL_INTERVALS, RUN_S

POLL_S = POLL_INTERVALS.aws_cache_time.total_seconds()
NEVER_S = 10_000


class Killed(BaseException):
    """Lambda stops the function, so no handler of errors runs."""


@pytest.fixture
def world(monkeypatch):
    """A cluster whose Auto Scaling group acts only in ``live``, and never in ``run``."""
    monkeypatch.setattr(metrics.provider, "namespace", "Test")
    metrics.provider.clear_metrics()
    world = with_compared_data()
    world.write()
    return world


def after(world, seconds, action):
    """Call the action once, when this much simulated time has passed."""
    due_at = world.clock.now() + seconds
    let_others_act = world.clock.on_advance
    pending = [action]

    def on_advance():
        let_others_act()
        if pending and world.clock.now() >= due_at:
            pending.pop()()

    world.clock.on_advance = on_advance


def slow_down_snapshots(world, seconds):
    """Let the backup function work in the background, as it does in Lambda."""
    take_snapshots = world.backups.request_final

    def start():
        world.store.write_final_snapshot(FinalSnapshot(attempt=stored_record(world).snapshot_attempt))
        after(world, seconds, take_snapshots)

    world.backups.request_final = Mock(side_effect=start)


def printed_metrics(world, published=frozenset(Metric)):
    """Run the controller, and return the metrics that have left its process if its handler never returns."""
    world.telemetry = Telemetry("etcd", published)
    output = io.BytesIO()
    buffered_output = io.TextIOWrapper(output)
    with redirect_stdout(buffered_output), suppress(Killed):
        world.run()
    return [json.loads(line) for line in output.getvalue().splitlines()]


def assert_pages(printed):
    (line,) = printed
    (directive,) = line["_aws"]["CloudWatchMetrics"]
    assert directive["Dimensions"] == [["cluster"]]
    assert [metric["Name"] for metric in directive["Metrics"]] == ["Corrupt"]
    assert (line["cluster"], line["Corrupt"]) == ("etcd", [1])


@pytest.mark.parametrize("snapshots_s", [1, 5, 40])
def test_writes_resume_right_after_the_snapshots_without_auto_scaling(world, snapshots_s):
    damaged = world.leader()
    world.etcd.processes[damaged].revision_offset = -1
    slow_down_snapshots(world, snapshots_s)
    accepted = []
    after(world, snapshots_s + POLL_S, lambda: accepted.append(world.write()))

    world.run()

    assert accepted == [True]
    assert damaged in world.in_service() - world.voters()
    assert [key for key, _ in world.backups.requested_snapshots] == ["replaced.db", "manual.db"]


def time_out_checksums(world, numbers):
    """Let the controller's requests for a checksum with these numbers time out, and return a mock that counts all."""
    hash_data, request_final = world.etcd.hash_data, world.backups.request_final

    def hash_or_time_out(*arguments):
        if requests.call_count in numbers:
            raise EtcdError("timeout", timed_out=True)
        return hash_data(*arguments)

    def back_up_without_timeouts():
        with patch.object(world.etcd, "hash_data", hash_data):
            request_final()

    requests = Mock(side_effect=hash_or_time_out)
    world.etcd.hash_data = requests
    world.backups.request_final = back_up_without_timeouts
    return requests


def test_no_single_checksum_that_times_out_ends_the_run():
    def repair(timed_out):
        world = with_compared_data()
        world.write()
        world.etcd.processes[world.leader()].revision_offset = -1
        requests = time_out_checksums(world, timed_out)
        world.run()
        assert world.write(), f"writes stay blocked after a timeout of request {timed_out}"
        return requests.call_count

    request_count = repair(timed_out=[])
    assert request_count > 0
    for number in range(1, request_count + 1):
        repair(timed_out=[number])


def test_if_all_checksums_time_out_only_the_run_that_raised_the_alarm_retries_and_not_for_long(world):
    world.etcd.processes[world.leader()].revision_offset = -1
    time_out_checksums(world, range(1000))
    began_at = world.clock.now()

    assert world.run().reason == "DATA_DIFFERS"
    assert 10 <= world.clock.now() - began_at < 20
    assert world.run().steps == 1


def test_a_later_run_takes_over_the_wait(world):
    world.damage(world.leader())
    slow_down_snapshots(world, 80)

    world.run()
    assert not world.write()
    world.run()

    assert world.write()
    world.backups.request_final.assert_called_once()


@pytest.mark.parametrize("has_dead_member", [False, True])
def test_the_wait_computes_no_checksums(has_dead_member):
    world = with_compared_data(5)
    if has_dead_member:  # a run observes constantly during a grace period
        world.stop_for_good(world.followers()[0])
    world.damage(world.leader())
    slow_down_snapshots(world, NEVER_S)
    world.etcd.hash_data = Mock(wraps=world.etcd.hash_data)
    after(world, POLL_S, world.etcd.hash_data.reset_mock)

    assert world.run().reason == "DATA_WRONG"

    world.etcd.hash_data.assert_not_called()


@pytest.mark.parametrize(("run_s", "limit_s"), [(RUN_S, 50), (900, 60)], ids=["shutdown margin", "heartbeats"])
def test_the_wait_ends_in_time(world, run_s, limit_s):
    world.damage(world.leader())
    slow_down_snapshots(world, NEVER_S)
    began_at = world.clock.now()

    world.run(run_s=run_s)

    assert limit_s - POLL_S <= world.clock.now() - began_at <= limit_s


@pytest.mark.parametrize(("failing_s", "expected_attempts"), [(1, 6), (70, 3)])
def test_a_failed_snapshot_is_retried_only_by_the_next_run(world, failing_s, expected_attempts):
    world.damage(world.leader())
    world.backups.failures = [EtcdError("input/output error")] * 100
    slow_down_snapshots(world, failing_s)

    for _ in range(6):
        next_run_at = world.clock.now() + 60
        world.run()
        assert next_run_at - world.clock.now() >= 60 - failing_s - POLL_S
        world.clock.advance(timedelta(seconds=next_run_at - world.clock.now()))

    assert world.backups.request_final.call_count == expected_attempts
    assert len(world.voters()) == 3


def test_a_failed_read_does_not_end_the_wait(world):
    world.damage(world.leader())
    slow_down_snapshots(world, 10)
    after(world, 3, lambda: world.store.fail_next("read"))

    world.run()

    assert world.write()
    assert world.telemetry.counts[Metric.RECONCILE_ERRORS] == 1


def test_a_stale_read_of_the_previous_attempt_does_not_end_the_wait(world):
    world.damage(world.leader())
    world.backups.failures = [EtcdError("input/output error")]
    slow_down_snapshots(world, 10)
    world.run()
    stale = world.store.read()
    assert stale.final_snapshot.error

    read = world.store.read
    after(world, 1, lambda: setattr(world.store, "read", lambda: stale))
    after(world, 5, lambda: setattr(world.store, "read", read))
    world.run()

    assert world.write()


def test_the_wait_reads_aws_no_more_often_than_other_waits(world):
    world.damage(world.leader())
    slow_down_snapshots(world, NEVER_S)
    world.store.read = Mock(wraps=world.store.read)

    world.run()

    assert world.store.read.call_count <= RUN_S / POLL_S


def test_the_wait_does_not_delay_a_restore(world):
    world.damage(world.leader())
    slow_down_snapshots(world, NEVER_S)
    after(world, 3, lambda: request_restore(world))

    world.run()

    assert stored_record(world).restore_progress


def test_a_pause_during_the_wait_keeps_the_member(world):
    world.damage(world.leader())
    slow_down_snapshots(world, 10)
    after(world, 3, lambda: world.pause(minutes=60))

    assert world.run().reason == "PAUSED"

    assert len(world.voters()) == 3


def test_a_failed_mark_removes_nobody(world):
    world.damage(world.leader())
    world.group.mark_unhealthy = Mock(side_effect=AwsError("not authorized"))

    world.run()

    world.group.mark_unhealthy.assert_called()
    assert len(world.voters()) == 3


def test_a_repair_within_one_run_pages_once(world):
    world.damage(world.leader())

    assert_pages(printed_metrics(world))

    assert world.write()


def test_the_log_warns_of_a_repair_and_names_the_removed_member(world):
    damaged = world.leader()
    world.damage(damaged)

    world.run()

    beginning, removal = world.telemetry.outages
    assert "Corrupt" in beginning
    assert damaged in removal


def test_a_run_that_is_killed_at_the_mark_has_paged(world):
    world.damage(world.leader())
    world.group.mark_unhealthy = Mock(side_effect=Killed)

    assert_pages(printed_metrics(world))

    world.group.mark_unhealthy.assert_called_once()


@pytest.mark.parametrize("departure", [None, "mark_unhealthy", "terminate", "lose"])
def test_a_run_that_is_killed_at_the_removal_has_paged(world, departure):
    damaged, _ = world.followers()
    world.damage(damaged)
    if departure:
        getattr(world.group, departure)(damaged)
        world.let_hosts_act()
    world.etcd.remove_member = Mock(side_effect=Killed)

    assert_pages(printed_metrics(world))

    world.etcd.remove_member.assert_called_once()


def test_a_false_alarm_pages_nobody(world):
    world.find_damage()

    assert not printed_metrics(world)

    assert world.write()


def test_a_terminated_learner_under_a_false_alarm_pages_nobody(world):
    world.etcd.catches_up_at_once = False
    world.group.desired = 4
    world.live(minutes=1)
    (learner,) = world.group.held(Transition.LAUNCHING)
    world.group.lose(learner)
    world.let_hosts_act()
    world.find_damage()

    assert not printed_metrics(world)

    assert len(world.cluster().members) == 3


def test_a_terminated_member_without_an_alarm_pages_nobody(world):
    world.group.lose(world.leader())
    world.let_hosts_act()

    assert not printed_metrics(world)

    assert len(world.voters()) == 2


def test_without_monitoring_a_repair_publishes_no_metric(world):
    world.damage(world.leader())

    assert not printed_metrics(world, published={Metric.RUNS_COMPLETED})

    assert world.write()

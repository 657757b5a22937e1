"""A voter that times out is kept while the other members hear it. All other faults are healed as soon as before."""

import itertools
import math
from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.api.symptoms import Fault, Symptom
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.observer.overload import OverloadedVoters
from tests.support.failing_voters import replaced, run_on_schedule, run_out_of_files
from tests.support.statuses import observed, printed, status
from tests.world import formed

KEPT = "may be overloaded. An overloaded member is kept while the others hear it"
SECTION = "etcd-aws explain docs/runbook.md#a-member-is-overloaded"


def overloaded_follower(size=3, **options):
    world = formed(size, **options)
    member = world.followers()[0]
    world.etcd.overload(member)
    return world, member


def record_version(world):
    return world.store.parameters.get_parameters(Names=["/record"])["Parameters"][0]["Version"]


def respond_with_version(world, member):
    """Let a member report its version in time, but nothing else."""
    read = world.etcd.read

    def read_version(endpoint):
        member_status = read(endpoint)
        if endpoint != world.endpoint(member):
            return member_status
        return replace(member_status, version=world.etcd.version, symptom=Symptom.SLOW)

    return patch.object(world.etcd, "read", read_version)


@pytest.mark.parametrize("size", [3, 5])
def test_an_overloaded_follower_stays_without_a_time_limit_and_counts_for_an_alarm(size):
    world, member = overloaded_follower(size)

    for _ in range(20):
        run_on_schedule(world, minutes=1)
        assert world.write()
        assert world.telemetry.gauges[Metric.MEMBER_COUNT_MISMATCH] == 1

    assert member in world.voters()
    assert world.telemetry.decisions[-1].endswith(f"GRACE_PERIOD {member} (overloaded, so it is kept)")


@pytest.mark.parametrize("is_deposed", [True, False])
def test_an_overloaded_leader_stays(is_deposed):
    world = formed()
    member = world.leader()
    if is_deposed:
        world.etcd.overload(member)
    else:
        world.etcd.exhaust_connections(member)  # to the controller, that looks the same

    run_on_schedule(world, minutes=12)

    assert member in world.voters()
    assert (world.leader() != member) == is_deposed


def test_a_member_that_reports_only_its_version_stays():
    world, member = overloaded_follower()

    with respond_with_version(world, member):
        run_on_schedule(world, minutes=15)

    assert member in world.voters()


def test_a_member_stays_if_each_run_has_a_new_process():
    world, member = overloaded_follower()

    for _ in range(6):
        world.cold_start()
        run_on_schedule(world, minutes=1)

    assert member in world.voters()


@pytest.mark.parametrize("is_cold", [False, True])
def test_a_member_stays_if_its_grace_period_expires_while_the_quorum_is_lost(is_cold):
    world, member = overloaded_follower()
    world.run(run_s=15)
    assert member in world.store.record.unresponsive_since
    other = world.followers()[1]
    world.etcd.overload(other)
    run_on_schedule(world, minutes=3)

    world.etcd.overload(other, is_overloaded=False)
    if is_cold:
        world.cold_start()
    run_on_schedule(world, minutes=2)

    assert member in world.voters()


def test_the_record_is_not_rewritten_while_a_member_is_kept():
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=1)
    with respond_with_version(world, member):
        run_on_schedule(world, minutes=1)
    version = record_version(world)

    for _ in range(3):
        run_on_schedule(world, minutes=1)
        with respond_with_version(world, member):
            run_on_schedule(world, minutes=1)

    assert record_version(world) == version


def test_metrics_that_arrive_now_and_then_do_not_discard_the_evidence():
    world, member = overloaded_follower(policy=Policy(unresponsive_grace=timedelta(seconds=20)))
    calls = []

    def is_every_second_call():
        calls.append(member)
        return len(calls) % 2 == 0

    with send_metrics(world, member, when=is_every_second_call):
        world.run(run_s=45)

    assert len(calls) >= 2
    assert world.group.read(()).find(member).is_healthy_in_group


def send_metrics(world, member, *, when, **changes):
    """Let an overloaded member's metrics arrive, with these changes, whenever a function returns true."""
    read_metrics = world.etcd.read_metrics

    def read_other_metrics(endpoint):
        if endpoint == world.endpoint(member) and when():
            return replace(read_metrics(world.endpoint(world.leader())), **changes)
        return read_metrics(endpoint)

    return patch.object(world.etcd, "read_metrics", read_other_metrics)


def test_a_busy_member_stays_if_its_load_grows_after_a_grace_period():
    world, member = overloaded_follower()
    with respond_with_version(world, member), send_metrics(world, member, when=lambda: True):
        run_on_schedule(world, minutes=4)

    run_on_schedule(world, minutes=5)

    assert member in world.voters()


def test_metrics_that_arrive_in_most_runs_neither_start_a_timer_nor_rewrite_the_record():
    world, member = overloaded_follower(5)
    run_on_schedule(world, minutes=2)
    version = record_version(world)

    with send_metrics(world, member, when=lambda: world.clock.now() // 60 % 7):
        for _ in range(15):
            run_on_schedule(world, minutes=1)
            assert world.telemetry.gauges[Metric.MEMBER_COUNT_MISMATCH] == 1

    assert record_version(world) == version


def test_a_member_whose_database_is_blocked_after_an_overload_is_replaced():
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=3)

    world.etcd.overload(member, is_overloaded=False)
    block_database_and_metrics(world, member)
    run_on_schedule(world, minutes=15)

    assert member not in world.voters()


def test_single_lost_requests_do_not_keep_a_member_whose_database_is_blocked():
    def block_database_and_lose_requests(world, member):
        block_database_and_metrics(world, member)
        responses = itertools.cycle([False] + [True] * 99)
        world.etcd.responds_at_once = lambda _: next(responses)

    assert time_of_replacement(block_database_and_lose_requests) == time_of_replacement(block_database_and_metrics)


def test_a_kept_member_is_probed_only_once_at_a_time():
    world, _ = overloaded_follower()
    run_on_schedule(world, minutes=2)
    probed_at = []

    def time_out(_endpoint):
        probed_at.append(world.clock.now())
        return False

    world.etcd.responds_at_once = time_out
    run_on_schedule(world, minutes=3)

    assert len(probed_at) == len(set(probed_at)) > 0


def test_a_member_that_responds_at_once_for_two_runs_is_still_overloaded():
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=2)

    with patch.object(world.etcd, "responds_at_once", return_value=True):
        run_on_schedule(world, minutes=1)
        world.run(run_s=15)

    assert world.telemetry.decisions[-1].endswith(f"{member} (overloaded, so it is kept)")


def test_a_frozen_member_is_replaced_if_each_run_has_a_new_process():
    world = formed()
    member = world.followers()[0]
    freeze(world, member)

    for _ in range(5):
        world.cold_start()
        run_on_schedule(world, minutes=1)

    assert member not in world.voters()


def test_a_member_that_sends_in_bursts_or_whose_leader_sends_no_metrics_once_stays_overloaded():
    world, member = overloaded_follower()
    view = observed(world)
    member_id = world.etcd.processes[member].member_id
    voters = OverloadedVoters()

    def is_overloaded_at(now, received_bytes):
        """None stands for metrics that have not arrived."""
        metrics = received_bytes and replace(leader_metrics, received_bytes={member_id: received_bytes})
        statuses = [replace(each, metrics=metrics) if each.metrics else each for each in view.statuses]
        return member in voters.add_to(replace(view, statuses=tuple(statuses)), now, lambda _: False).overloaded

    leader_metrics = world.etcd.read_metrics(world.endpoint(world.leader()))
    readings = {0: 100, 10: None, 20: 200, 30: 200, 45: 200, 55: 200}
    assert [is_overloaded_at(*reading) for reading in readings.items()] == [False, False, True, True, True, False]


def test_a_member_that_has_recovered_is_not_kept_when_it_freezes_later():
    def recover_and_freeze(world, member):
        world.etcd.overload(member)
        run_on_schedule(world, minutes=1)
        world.etcd.overload(member, is_overloaded=False)
        run_on_schedule(world, minutes=1)
        freeze(world, member)

    assert time_of_replacement(recover_and_freeze) == time_of_replacement_without_search(recover_and_freeze)


def test_a_sudden_leak_is_healed_once_the_queue_is_full_even_if_the_version_has_arrived_once():
    world = formed()
    member = world.followers()[0]
    world.etcd.exhaust_connections(member)
    run_on_schedule(world, minutes=1)
    with respond_with_version(world, member):
        run_on_schedule(world, minutes=1)

    world.etcd.fill_accept_queue(member)
    run_on_schedule(world, minutes=7)

    assert replaced(world) == [member]


def test_a_member_that_runs_out_of_files_during_an_overload_is_replaced():
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=2)
    open_files = world.etcd.read_metrics(world.endpoint(world.leader())).max_open_files - 1

    with respond_with_version(world, member), send_metrics(world, member, when=lambda: True, open_files=open_files):
        run_on_schedule(world, minutes=1)
    run_on_schedule(world, minutes=5)

    assert member not in world.voters()


def test_a_member_is_healthy_again_when_the_load_ends():
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=3)

    world.etcd.overload(member, is_overloaded=False)
    run_on_schedule(world, minutes=1)

    assert status(world)["well"]
    assert world.telemetry.gauges[Metric.MEMBER_COUNT_MISMATCH] == 0


def test_a_kept_member_is_replaced_once_it_is_frozen():
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=3)

    world.etcd.hang(world.endpoint(member))
    run_on_schedule(world, minutes=5)

    assert member not in world.voters()


@pytest.mark.parametrize("launches_first", [False, True])
def test_a_person_can_replace_a_kept_member(launches_first):
    world, member = overloaded_follower()
    if launches_first:
        world.group.launch_before_terminating()
    run_on_schedule(world, minutes=3)

    world.group.mark_unhealthy(member)
    run_on_schedule(world, minutes=5)

    assert member not in world.voters()


def freeze(world, member):
    world.etcd.hang(world.endpoint(member))


def hang_disk(world, member):
    world.etcd.slow_disk(member, math.inf)


def block_database(world, member):
    world.etcd.set_defragmenting(member)


def block_database_and_metrics(world, member):
    world.etcd.processes[member].is_lease_commit_hung = True


def run_out_of_files_and_send_the_version_once(world, member):
    run_out_of_files(world, member)
    world.run(run_s=20)
    with respond_with_version(world, member):
        world.run(run_s=11)


def campaign_without_reaching_the_leader(world, member):
    """The member has restarted, and never becomes ready. Only the other follower receives its requests for votes."""
    leader = world.leader()
    (other,) = set(world.followers()) - {member}
    world.etcd.cut(member, leader)
    world.etcd.stop(member)
    member_id = world.etcd.processes[member].member_id
    let_hosts_act = world.clock.on_advance

    def act_and_campaign():
        let_hosts_act()
        world.etcd.processes[other].counters.received_bytes[member_id] += 1

    world.clock.on_advance = act_and_campaign


def run_out_of_files_after_a_steady_use(world, member):
    world.etcd.leak_connections(member, share=0.91)
    run_on_schedule(world, minutes=12)
    world.etcd.exhaust_connections(member)


def run_out_of_files_and_forget(world, member):
    run_out_of_files(world, member)
    run_on_schedule(world, minutes=1)
    world.cold_start()


def fail_snapshots(world, member, count):
    counters = world.etcd.processes[world.leader()].counters
    counters.failed_snapshots[world.etcd.processes[member].member_id] += count


def reject_snapshots(world, member):
    """The member has restarted, and has no room for the leader's database. It looks overloaded in every other way."""
    world.etcd.overload(member)
    let_hosts_act = world.clock.on_advance

    def act_and_fail():
        let_hosts_act()
        fail_snapshots(world, member, 10)

    world.clock.on_advance = act_and_fail


def time_of_replacement(fail):
    world = formed()
    member = world.followers()[0]
    marked_at = []
    world.group.mark_unhealthy = lambda _: marked_at.append(world.clock.now())

    fail(world, member)
    for _ in range(12):
        run_on_schedule(world, minutes=1)
        if marked_at:
            break
    return marked_at[0]


def time_of_replacement_without_search(fail):
    with patch.object(OverloadedVoters, "add_to", lambda _self, view, *_: view):
        return time_of_replacement(fail)


@pytest.mark.parametrize(
    "fail",
    [
        freeze,
        hang_disk,
        block_database,
        block_database_and_metrics,
        campaign_without_reaching_the_leader,
        reject_snapshots,
        run_out_of_files_and_send_the_version_once,
        run_out_of_files,
        run_out_of_files_after_a_steady_use,
        run_out_of_files_and_forget,
    ],
)
def test_other_faults_are_healed_as_soon_as_without_the_search_for_overloads(fail):
    assert time_of_replacement(fail) == time_of_replacement_without_search(fail)


def test_a_member_is_replaced_if_each_snapshot_takes_a_minute_to_fail():
    world, member = overloaded_follower()

    for _ in range(15):
        fail_snapshots(world, member, 1)
        run_on_schedule(world, minutes=1)
        if member not in world.voters():
            break

    assert member not in world.voters()


def test_an_overloaded_member_stays_if_a_few_snapshots_fail():
    world, member = overloaded_follower()

    for _ in range(9):
        fail_snapshots(world, member, 1)
        run_on_schedule(world, minutes=1)

    assert member in world.voters()


def test_an_overloaded_member_stays_if_its_snapshots_have_failed_only_in_the_past():
    world, member = overloaded_follower()
    fail_snapshots(world, member, 1000)

    run_on_schedule(world, minutes=10)

    assert member in world.voters()


def test_a_member_that_freezes_during_a_run_is_not_kept_for_what_it_sent_before():
    world = formed()
    member = world.followers()[0]
    world.boots["i-0004"] = False
    world.group.desired = 4
    world.group.advance()  # the run keeps observing, because it waits for a learner
    freeze_at = world.clock.now() + 5
    let_hosts_act = world.clock.on_advance

    def freeze_when_due():
        let_hosts_act()
        if world.clock.now() >= freeze_at:
            freeze(world, member)

    world.clock.on_advance = freeze_when_due
    world.run(run_s=40)

    assert world.telemetry.gauges[Metric.HEALTHY_VOTERS] == 2
    assert world.telemetry.gauges[Metric.MEMBER_COUNT_MISMATCH] == 1, "only the missing fourth voter counts"


# The status


def test_the_status_says_that_a_member_that_times_out_may_be_kept(capsys):
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=2)
    version = record_version(world)
    began_at = world.clock.now()

    text = printed(capsys, status(world))

    assert f"{member} {KEPT}" in text
    assert SECTION in text
    assert (world.clock.now(), record_version(world)) == (began_at, version), "it measures and stores nothing"


def test_a_refusal_beside_a_kept_member_promises_no_replacement(capsys):
    world, _ = overloaded_follower()
    run_on_schedule(world, minutes=3)
    world.group.desired = 4
    run_on_schedule(world, minutes=3)

    text = " ".join(printed(capsys, status(world)).split())

    assert "QUORUM_AT_RISK" in text
    assert "unless it looks overloaded" in text
    assert SECTION in text


def test_the_plan_predicts_no_replacement_of_a_kept_member():
    world, _ = overloaded_follower()

    for _ in range(5):
        run_on_schedule(world, minutes=1)
        assert status(world)["plan"]["reason"] == "GRACE_PERIOD"


def test_the_plan_has_a_reservation_if_the_grace_period_expires_before_the_controller_has_judged(capsys):
    world, member = overloaded_follower()
    with respond_with_version(world, member), send_metrics(world, member, when=lambda: True):
        run_on_schedule(world, minutes=4)

    assert "UTC (unless the controller finds it overloaded), because" in printed(capsys, status(world))


def test_the_plan_has_no_reservation_about_a_member_that_refuses_connections():
    world = formed()
    world.stop_for_good(world.followers()[0])
    world.run(run_s=20)
    world.clock.advance(world.policy.unresponsive_grace)

    plan = status(world)["plan"]

    assert plan["action"] == "MarkUnhealthy"
    assert "overloaded" not in plan["detail"]


def test_the_status_leads_to_the_same_section_if_only_the_version_arrives(capsys):
    world, member = overloaded_follower()

    with respond_with_version(world, member):
        text = printed(capsys, status(world))

    assert KEPT in text
    assert SECTION in text


@pytest.mark.parametrize("fail", [hang_disk, block_database])
def test_a_member_that_sends_its_metrics_is_not_called_overloaded(capsys, fail):
    world = formed()
    fail(world, world.followers()[0])

    assert "may be overloaded" not in printed(capsys, status(world))


def test_the_status_advises_a_pause_where_the_controller_keeps_no_member(capsys):
    world, _ = overloaded_follower(version="2.3.8")

    text = printed(capsys, status(world))

    assert "The controller replaces it unless you pause" in text
    assert KEPT not in text


def test_one_failed_connection_does_not_cost_a_member_that_has_been_overloaded_for_long():
    world, member = overloaded_follower()
    run_on_schedule(world, minutes=10)
    world.cold_start()
    run_on_schedule(world, minutes=10)

    world.etcd.processes[member].is_accept_queue_full = True
    run_on_schedule(world, minutes=2)
    world.etcd.processes[member].is_accept_queue_full = False
    run_on_schedule(world, minutes=10)

    assert member in world.voters()
    assert not replaced(world)


def test_the_hangs_at_the_start_of_an_overload_stop_counting_if_only_the_version_arrives():
    world, member = overloaded_follower()
    with patch.object(world.etcd, "responds_at_once", return_value=True):
        run_on_schedule(world, minutes=1)
    assert world.store.record.faults[member].fault is Fault.NO_CONNECTIONS

    with respond_with_version(world, member):
        run_on_schedule(world, minutes=10)
    world.etcd.processes[member].is_accept_queue_full = True
    run_on_schedule(world, minutes=2)

    assert not replaced(world)

"""The metrics behind a page are published also while AWS fails, after a cold start, and before a cluster has formed."""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberStatus
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.stored.stage import is_retired
from tests.fakes.fake_ec2 import FakeInstance
from tests.support.operations import request_restore, with_data
from tests.support.wired_functions import WiredFunctions
from tests.unit.controller.outages import (
    break_service,
    gauges_of_next_run,
    refuse_launches,
    stop_cluster,
    stopped_cluster,
)
from tests.world import RUN_S, formed

SERVICES = ["Auto Scaling", "EC2", "Parameter Store"]


@pytest.fixture
def functions(monkeypatch):
    return WiredFunctions(monkeypatch)


def lose_quorum(world):
    for instance_id in world.followers():
        world.stop_for_good(instance_id)


def lose_all(world):
    for instance_id in world.group.in_service():
        world.group.lose(instance_id)


# A controller that cannot read AWS


@pytest.mark.parametrize("is_cold", [False, True], ids=["warm", "cold"])
@pytest.mark.parametrize("hangs", [False, True], ids=["fails", "hangs"])
@pytest.mark.parametrize("has_quorum", [True, False], ids=["quorum", "no quorum"])
@pytest.mark.parametrize("service", SERVICES)
def test_only_a_confirmed_quorum_withholds_the_page(functions, monkeypatch, service, *, has_quorum, hangs, is_cold):
    world = functions.world
    break_service(world, monkeypatch, service, hangs=hangs)
    if not has_quorum:
        lose_quorum(world)
    if is_cold:
        functions.start_new_process()

    functions.live(minutes=1)

    gauges = world.telemetry.gauges
    if is_cold and service == "Parameter Store":
        assert not gauges, "without addresses, nothing is known"
    else:
        assert gauges[Metric.QUORUM_LOST] == (not has_quorum)
        assert (Metric.TOLERATED_BLIND_RUNS in gauges) == has_quorum


@pytest.mark.parametrize("services", [["Auto Scaling"], ["EC2"], SERVICES], ids=", ".join)
def test_a_run_ends_in_time_if_both_aws_and_the_members_hang(functions, monkeypatch, services):
    world = functions.world
    for service in services:
        break_service(world, monkeypatch, service, hangs=True)

    def hang(endpoint):
        world.clock.sleep(6)  # this world reads one member after the other, so the three take 18 s
        return MemberStatus(endpoint=endpoint, error="timed out")

    monkeypatch.setattr(world.etcd, "read", hang)
    began_at = world.clock.monotonic()

    functions.run(RUN_S)

    assert world.telemetry.gauges[Metric.QUORUM_LOST]
    assert world.clock.monotonic() - began_at < RUN_S, "Lambda would have discarded the metrics"


def test_a_run_without_aws_publishes_the_metrics_that_need_only_etcd(functions, monkeypatch):
    world = functions.world
    usual_metrics = set(world.telemetry.gauges)
    break_service(world, monkeypatch, "Auto Scaling")
    world.etcd.alarms.add(EtcdAlarm(world.cluster().leader_id, "NOSPACE"))

    functions.live(minutes=1)

    assert world.telemetry.gauges[Metric.NO_SPACE]
    assert usual_metrics - set(world.telemetry.gauges) == {
        Metric.DESIRED_MEMBERS,
        Metric.MEMBER_COUNT_MISMATCH,
        Metric.QUORUM_IN_ONE_ZONE,
        Metric.JOIN_DURATION,
        Metric.CHANGES_REFUSED,
        Metric.PAUSED,
    }


def test_missing_credentials_are_no_lost_quorum_and_withhold_no_page(functions, monkeypatch):
    world = functions.world
    break_service(world, monkeypatch, "Auto Scaling")
    failure = MemberStatus(endpoint="", error="no certificate", symptom=Symptom.NO_CREDENTIALS)
    monkeypatch.setattr(world.etcd, "read", lambda endpoint: replace(failure, endpoint=endpoint))

    functions.live(minutes=1)

    assert not world.telemetry.gauges


def test_a_new_process_continues_the_count_of_minutes_without_aws(functions, monkeypatch):
    break_service(functions.world, monkeypatch, "Auto Scaling")
    for is_tolerated in (True, False):
        functions.world.clock.advance(timedelta(hours=1))
        functions.start_new_process()

        functions.live(minutes=1)

        assert (Metric.TOLERATED_BLIND_RUNS in functions.world.telemetry.gauges) == is_tolerated


def test_a_new_process_withholds_no_page_without_the_time_of_the_last_run(functions, monkeypatch):
    world = functions.world
    break_service(world, monkeypatch, "Auto Scaling")
    del world.store.parameters["last-run"]
    functions.start_new_process()

    functions.live(minutes=1)

    assert not world.telemetry.gauges[Metric.QUORUM_LOST]
    assert Metric.TOLERATED_BLIND_RUNS not in world.telemetry.gauges


def begin_stop(world):
    world.group.desired = 0
    world.group.advance()


def arm_fence(world, begin):
    """Begin a restore or a stop. The backup function blocks writes after the controller's run has ended."""
    begin(world)
    world.backups.failures = [None]
    world.run(run_s=13)
    world.backups.request_final()
    assert not world.write()


@pytest.mark.parametrize("service", SERVICES)
def test_the_write_fence_of_a_restore_withholds_no_page(monkeypatch, service):
    world = with_data()
    arm_fence(world, request_restore)
    break_service(world, monkeypatch, service)

    gauges = gauges_of_next_run(world)

    assert not gauges[Metric.QUORUM_LOST]
    assert Metric.TOLERATED_BLIND_RUNS not in gauges


def test_a_restore_that_has_not_blocked_writes_withholds_the_page(monkeypatch):
    world = with_data()
    request_restore(world)
    world.backups.failures = [None]
    world.run(run_s=13)
    assert world.store.record.restore_progress.is_running
    break_service(world, monkeypatch, "Auto Scaling")

    assert Metric.TOLERATED_BLIND_RUNS in gauges_of_next_run(world)
    assert world.write()


@pytest.mark.parametrize("service", ["EC2", "Parameter Store"])
def test_the_write_fence_of_a_stop_withholds_the_page_until_the_stop_is_cancelled(monkeypatch, service):
    world = with_data()
    arm_fence(world, begin_stop)
    break_service(world, monkeypatch, service)
    assert Metric.TOLERATED_BLIND_RUNS in gauges_of_next_run(world)

    world.group.desired = 3

    assert Metric.TOLERATED_BLIND_RUNS not in gauges_of_next_run(world)


@pytest.mark.parametrize("service", SERVICES)
def test_a_stopped_cluster_withholds_the_page_until_it_is_started(monkeypatch, service):
    world = stopped_cluster()
    break_service(world, monkeypatch, service)
    assert gauges_of_next_run(world) == {Metric.TOLERATED_BLIND_RUNS: 1}

    world.group.desired = 3

    assert not gauges_of_next_run(world)


def test_a_cluster_is_not_known_to_be_stopped_without_auto_scaling_and_ec2(monkeypatch):
    world = stopped_cluster()
    break_service(world, monkeypatch, "Auto Scaling")
    break_service(world, monkeypatch, "EC2")

    assert not gauges_of_next_run(world)


def test_the_instances_of_another_group_are_no_start(monkeypatch):
    world = stopped_cluster()
    world.group.instances["i-other"] = FakeInstance("i-other", "10.0.1.4", 0, group_name="other", state="running")
    break_service(world, monkeypatch, "Auto Scaling")

    assert gauges_of_next_run(world) == {Metric.TOLERATED_BLIND_RUNS: 1}


@pytest.mark.parametrize("is_cold", [False, True], ids=["warm", "cold"])
def test_a_start_without_capacity_is_not_taken_for_a_stop_once_aws_fails(functions, monkeypatch, is_cold):
    world = functions.world
    stop_cluster(functions, monkeypatch)
    refuse_launches(world, monkeypatch)
    world.group.desired = 3
    functions.live(minutes=1)

    break_service(world, monkeypatch, "Auto Scaling")
    if is_cold:
        functions.start_new_process()
    functions.live(minutes=1)

    assert not world.telemetry.gauges


@pytest.mark.parametrize("begin_restore", [request_restore, lose_all])
def test_a_restore_without_capacity_is_not_taken_for_a_stop_even_if_its_start_was_not_stored(
    monkeypatch, begin_restore
):
    world = with_data(policy=Policy(oldest_recovery=timedelta(hours=1)))
    world.backups.take_hourly(world.clock.now())
    refuse_launches(world, monkeypatch)
    begin_restore(world)
    world.live(minutes=8)
    assert is_retired(world.store.read().record)
    assert not any(instance.is_up for instance in world.group.instances.values())
    world.store.parameters.now = world.clock.now()
    world.store.reports.write_last_run()

    world.cold_start()
    break_service(world, monkeypatch, "Auto Scaling")

    assert not gauges_of_next_run(world)


# A record that is invalid or missing


def damage_record(world, monkeypatch, error):
    stored = replace(world.store.read(), record=None, error=error)
    monkeypatch.setattr(world.store, "read", lambda: stored)


@pytest.mark.parametrize(
    ("error", "stopped_members", "is_lost"),
    [("not JSON", 1, False), ("not JSON", 2, True), ("not JSON", 3, True), ("", 2, True)],
)
def test_a_lost_quorum_is_noticed_without_a_valid_record(monkeypatch, error, stopped_members, is_lost):
    world = formed()
    for instance_id in [*world.followers(), world.leader()][:stopped_members]:
        world.stop_for_good(instance_id)
    damage_record(world, monkeypatch, error)

    assert gauges_of_next_run(world)[Metric.QUORUM_LOST] == is_lost


def test_a_stall_is_noticed_without_a_valid_record(monkeypatch):
    world = formed()
    damage_record(world, monkeypatch, "not JSON")
    world.etcd.stall(world.cluster())
    world.live(minutes=1)

    assert gauges_of_next_run(world)[Metric.QUORUM_LOST]


def test_a_stopped_cluster_with_an_invalid_record_has_lost_no_quorum(monkeypatch):
    world = stopped_cluster()
    damage_record(world, monkeypatch, "not JSON")

    assert not gauges_of_next_run(world)[Metric.QUORUM_LOST]

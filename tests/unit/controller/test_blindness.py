"""The metrics behind a page are published also while AWS fails, after a cold start, and before a cluster has formed."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from botocore.exceptions import ReadTimeoutError

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberStatus
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.stored.stage import is_retired
from lab.local_aws.autoscaling.ports import ApiError
from tests.fakes.fake_ec2 import FakeInstance
from tests.support.operations import request_restore, with_data
from tests.support.wired_functions import Functions, deny
from tests.world import RUN_S, formed

HANGING_CALL_S = 9
SERVICES = ["Auto Scaling", "EC2", "Parameter Store"]


@pytest.fixture
def functions(monkeypatch):
    return Functions(monkeypatch)


def break_service(world, monkeypatch, service, *, hangs=False):
    client, method = {
        "Auto Scaling": (world.group.api, "describe_auto_scaling_groups"),
        "EC2": (world.group.instances, "describe_instances"),
        "Parameter Store": (world.store.ssm, "get_parameters"),
    }[service]

    def hang(**_):
        world.clock.sleep(HANGING_CALL_S)
        raise ReadTimeoutError(endpoint_url=service)

    if hangs:
        monkeypatch.setattr(client, method, hang)
    else:
        deny(monkeypatch, client, method)


def lose_quorum(world):
    for instance_id in world.followers():
        world.stop_for_good(instance_id)


def lose_all(world):
    for instance_id in world.group.in_service():
        world.group.lose(instance_id)


def refuse_launches(world, monkeypatch):
    monkeypatch.setattr(world.group.instances, "launch", Mock(side_effect=ApiError("VcpuLimitExceeded", "")))


def stopped(**facts):
    world = formed(**facts)
    world.group.desired = 0
    world.live(minutes=5)
    assert not any(instance.is_up for instance in world.group.instances.values())
    return world


def stop(functions, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.controller.wiring.BackupFunction", lambda *_: functions.world.backups)
    functions.start_new_process()
    functions.world.group.desired = 0
    functions.live(minutes=4)


def gauges_of_next_run(world):
    world.telemetry.gauges.clear()
    world.live(minutes=1)
    return world.telemetry.gauges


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


def test_a_blind_run_publishes_the_metrics_that_need_only_etcd(functions, monkeypatch):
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


def test_a_new_process_continues_the_count_of_blind_minutes(functions, monkeypatch):
    break_service(functions.world, monkeypatch, "Auto Scaling")
    for is_tolerated in (True, False):
        functions.world.clock.advance(timedelta(hours=1))
        functions.start_new_process()

        functions.live(minutes=1)

        assert (Metric.TOLERATED_BLIND_RUNS in functions.world.telemetry.gauges) == is_tolerated


@pytest.mark.parametrize("service", SERVICES)
def test_a_stopped_cluster_withholds_the_page_until_it_is_started(monkeypatch, service):
    world = stopped()
    break_service(world, monkeypatch, service)
    assert gauges_of_next_run(world) == {Metric.TOLERATED_BLIND_RUNS: 1}

    world.group.desired = 3

    assert not gauges_of_next_run(world)


def test_a_cluster_is_not_known_to_be_stopped_without_auto_scaling_and_ec2(monkeypatch):
    world = stopped()
    break_service(world, monkeypatch, "Auto Scaling")
    break_service(world, monkeypatch, "EC2")

    assert not gauges_of_next_run(world)


def test_the_instances_of_another_group_are_no_start(monkeypatch):
    world = stopped()
    world.group.instances["i-other"] = FakeInstance("i-other", "10.0.1.4", 0, group_name="other", state="running")
    break_service(world, monkeypatch, "Auto Scaling")

    assert gauges_of_next_run(world) == {Metric.TOLERATED_BLIND_RUNS: 1}


@pytest.mark.parametrize("is_cold", [False, True], ids=["warm", "cold"])
def test_a_start_without_capacity_is_not_taken_for_a_stop_once_aws_fails(functions, monkeypatch, is_cold):
    world = functions.world
    stop(functions, monkeypatch)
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
    world.store.note_run()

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
    world = stopped()
    damage_record(world, monkeypatch, "not JSON")

    assert not gauges_of_next_run(world)[Metric.QUORUM_LOST]


# A start that does not finish


@pytest.mark.parametrize("is_cold", [False, True], ids=["warm", "cold"])
@pytest.mark.parametrize("fault", ["no capacity", "unwritable parameters"])
def test_a_start_is_stuck_twenty_minutes_after_it_began(functions, monkeypatch, fault, is_cold):
    world = functions.world
    stop(functions, monkeypatch)
    world.clock.advance(timedelta(hours=12))
    functions.live(minutes=1)
    assert Metric.RESTORE_STUCK not in world.telemetry.gauges

    if fault == "no capacity":
        refuse_launches(world, monkeypatch)
    else:
        deny(monkeypatch, world.store.ssm, "put_parameter")
    world.group.desired = 3
    functions.live(minutes=1)

    for minutes, is_stuck in ((15, False), (4, True)):
        world.clock.advance(timedelta(minutes=minutes))
        if is_cold:
            functions.start_new_process()
        functions.live(minutes=1)
        assert (Metric.RESTORE_STUCK in world.telemetry.gauges) == is_stuck


@pytest.mark.parametrize(("has_backups", "metric"), [(True, Metric.RESTORE_STUCK), (False, Metric.QUORUM_LOST)])
def test_a_stuck_start_raises_an_alarm_that_the_stack_has_until_it_is_cancelled(monkeypatch, has_backups, metric):
    world = stopped(policy=Policy(has_backups=True))
    world.policy = Policy(has_backups=has_backups)
    refuse_launches(world, monkeypatch)
    world.group.desired = 3
    assert not gauges_of_next_run(world).get(metric)

    world.clock.advance(timedelta(minutes=20))
    assert gauges_of_next_run(world)[metric]

    world.group.desired = 0
    assert not gauges_of_next_run(world).get(metric)


# Members that keep restarting


def restart(world, instances):
    """Restart members between two runs, so that no run sees them down."""
    for instance_id in instances:
        world.etcd.stop(instance_id)
        world.let_hosts_act()


@pytest.mark.parametrize("fault", ["none", "Auto Scaling", "unwritable parameters"])
@pytest.mark.parametrize(("restarting", "is_lost"), [(1, False), (2, True)])
def test_a_majority_that_keeps_restarting_counts_as_a_lost_quorum(monkeypatch, fault, restarting, is_lost):
    world = formed()
    world.clock.advance(timedelta(hours=1))
    world.live(minutes=1)
    monkeypatch.setattr(world.group, "mark_unhealthy", Mock())
    if fault == "Auto Scaling":
        break_service(world, monkeypatch, fault)
    elif fault == "unwritable parameters":
        deny(monkeypatch, world.store.ssm, "put_parameter")

    lost = []
    for _ in range(5):
        restart(world, world.followers()[:restarting])
        lost.append(gauges_of_next_run(world)[Metric.QUORUM_LOST])

    assert lost == [False, False, False, False, is_lost]


def test_a_rolling_restart_does_not_count_as_a_lost_quorum():
    world = formed()

    for instance_id in world.group.in_service() * 2:
        restart(world, [instance_id])
        assert not gauges_of_next_run(world)[Metric.QUORUM_LOST]

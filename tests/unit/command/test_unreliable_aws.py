"""Whichever call to AWS fails, loses its response or is late, a command's claim is true, and nothing is done twice."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple
from unittest.mock import Mock

import pytest
from botocore.exceptions import (
    ConnectionClosedError,
    ConnectTimeoutError,
    EndpointConnectionError,
    IncompleteReadError,
    NoCredentialsError,
    ReadTimeoutError,
)

from etcd_aws.__main__ import GROUPS
from etcd_aws.client.pause import current_pause
from tests.fakes.fake_session import aws_error
from tests.support.operations import has_all_data, running, scale
from tests.unit.command.command_harness import LOST_KEYS, SNAPSHOT_FILE, CommandHarness
from tests.unit.command.unreliable_aws import CallFault, UnreliableAws


def kinds_of_snapshots(cluster):
    return [snapshot["key"] for snapshot in cluster.snapshots]


def is_paused(cluster):
    return current_pause(cluster, "etcd", cluster.clock) is not None


# What the cluster is like before a command


def as_it_is(_cluster):
    pass


def backed_up(cluster):
    cluster.back_up()
    cluster.world.write()


def stopped(cluster):
    scale(cluster.world, 0, minutes=2)


def paused(cluster):
    cluster.world.pause(minutes=60)


def with_protected_instance(cluster):
    cluster.world.group.protect(min(cluster.world.in_service()))


def disabled(cluster):
    cluster.disabled = {"function", "queue", "rule"}


# What a command has done, once, if it reports success


def is_restored(cluster, output):
    assert "is back" in output
    assert cluster.generation == 2
    assert len(cluster.world.in_service()) == 1
    assert cluster.world.write()


def is_restored_by_controller(cluster, output):
    is_restored(cluster, output)
    assert not cluster.resizes
    assert kinds_of_snapshots(cluster) == ["hourly.db", "replaced.db"]
    assert cluster.data_of(re.search(r"replaced.db@\S+", output)[0]) == cluster.world.etcd.clusters[0].data


def is_stopped(cluster, output):
    assert "is stopped" in output
    assert running(cluster.world) == 0
    assert kinds_of_snapshots(cluster) == ["last.db"]
    assert cluster.data_of("v1") == cluster.world.written


def is_started(cluster, output):
    assert "is ready" in output
    assert cluster.generation == 2
    assert has_all_data(cluster.world)


def is_refreshed(cluster, _output):
    refreshes = cluster.describe_instance_refreshes(AutoScalingGroupName="etcd")["InstanceRefreshes"]
    assert [refresh["Status"] for refresh in refreshes] == ["Successful"]
    assert has_all_data(cluster.world)


def is_destroyed(cluster, output):
    assert cluster.stack_status == "DELETE_COMPLETE"
    assert kinds_of_snapshots(cluster) == ["last.db"]
    assert cluster.data_of(re.search(r"The data is in (\S+)", output)[1]) == cluster.world.written


def has_one_snapshot(cluster, _output):
    assert kinds_of_snapshots(cluster) == ["manual.db"]


def has_pause(cluster, _output):
    assert is_paused(cluster)


def has_no_pause(cluster, _output):
    assert not is_paused(cluster)


def may_discard(cluster, _output):
    assert "discard" in cluster.world.store.parameters


def has_freed_space(cluster, output):
    assert len(cluster.functions.requests("free_space")) == 1
    has_no_pause(cluster, output)


def is_enabled(cluster, _output):
    assert not cluster.disabled
    assert cluster.manual_runs == 1


def has_repaired_record(cluster, _output):
    assert cluster.record_writes == [cluster.valid_record]


def has_restored_keys(cluster, output):
    assert cluster.restored_keys == LOST_KEYS
    has_one_snapshot(cluster, output)


def is_imported(cluster, output):
    is_restored_by_controller(cluster, output)
    assert cluster.world.etcd.clusters[1].data >= cluster.data_of("v1")
    assert "Stored the import as imported.db" in output


def is_exported(cluster, output):
    exported = Path("out.db")
    assert exported.read_bytes() == SNAPSHOT_FILE
    exported.unlink()
    has_one_snapshot(cluster, output)


def has_certificate(_cluster, _output):
    certificate = Path("pki/client.crt")
    assert certificate.read_text() == "signed"
    certificate.unlink()


def has_one_tunnel(cluster, _output):
    assert cluster.tunnels == list(cluster.world.in_service())


def prints(text):
    def check(_cluster, output):
        assert text in output

    return check


class Scenario(NamedTuple):
    """A command line, what precedes it, and what must hold if it succeeds.

    Attributes:
        faulty_operations: Limits the faults to these, if another scenario covers the other calls.
    """

    line: str
    prepare: Callable
    check: Callable
    is_old_stack: bool = False
    faulty_operations: tuple[str, ...] = ()


SCENARIOS = {
    "restore": Scenario("restore etcd --yes --force", backed_up, is_restored_by_controller),
    "restore-stopped": Scenario("restore etcd --yes", stopped, is_restored),
    "restore-old-stack": Scenario("restore etcd --yes", backed_up, is_restored, is_old_stack=True),
    "stop": Scenario("stop etcd --yes", as_it_is, is_stopped),
    "start": Scenario("start etcd", stopped, is_started),
    "refresh": Scenario("refresh etcd --yes", as_it_is, is_refreshed),
    "destroy": Scenario("destroy etcd --yes --force", with_protected_instance, is_destroyed),
    "pause": Scenario("pause etcd --for 1h --reason test", as_it_is, has_pause),
    "resume": Scenario("resume etcd", paused, has_no_pause),
    "discard": Scenario("discard etcd --yes", as_it_is, may_discard),
    "backup": Scenario("backup etcd", as_it_is, has_one_snapshot),
    "free-space": Scenario("free-space etcd --yes", as_it_is, has_freed_space),
    "status": Scenario("status etcd", as_it_is, prints("is healthy")),
    "enable": Scenario("enable etcd", disabled, is_enabled),
    "repair-record": Scenario("repair-record etcd --yes", as_it_is, has_repaired_record),
    "restore-keys": Scenario("restore-keys etcd /app/ --prefix --before 5 --yes", as_it_is, has_restored_keys),
    "import": Scenario(
        "restore etcd --from cluster:etcd --yes", backed_up, is_imported, faulty_operations=("head_object", "copy")
    ),
    "export": Scenario("backup etcd --out out.db", as_it_is, is_exported),
    "backup-list": Scenario("backup etcd --list", backed_up, prints("hourly.db")),
    "history": Scenario("history etcd /app/", as_it_is, prints("Found no change")),
    "list": Scenario("list", as_it_is, prints("etcd  healthy")),
    "logs": Scenario("logs etcd", as_it_is, prints("the controller has crashed")),
    "plan": Scenario("plan etcd", as_it_is, prints("nothing to do")),
    "certificate": Scenario("certificate etcd --out pki", as_it_is, has_certificate),
    "connect": Scenario("connect etcd -- printenv ETCDCTL_CERT", as_it_is, has_one_tunnel),
    "copy-template": Scenario("copy-template etcd --reader recovery", as_it_is, prints("111122223333")),
}


def test_each_command_that_calls_aws_is_tested_with_faults():
    without_aws = {"completion", "explain"}
    without_cluster = {"check-group", "init", "template"}  # their own tests use FakeSession.possible_faults
    with_scenario = {scenario.line.split()[0] for scenario in SCENARIOS.values()}

    commands = {command.name for group in GROUPS.values() for command in group if command.is_listed}
    assert commands == with_scenario | without_cluster | without_aws


def check_run(scenario, capsys, faulty_call=None, fault=None):
    """Run a command with one fault, check what it claims, and return its calls."""
    with pytest.MonkeyPatch.context() as patch:
        cluster = CommandHarness(patch, capsys, size=1)
        cluster.is_old_stack = scenario.is_old_stack
        aws = UnreliableAws(cluster, faulty_call, fault)
        aws.remember()
        scenario.prepare(cluster)
        exit_code, output = cluster.run(scenario.line)

    try:
        if exit_code == 0:
            scenario.check(cluster, output)
        else:
            check_failure(aws, output, faulty_call, fault)
    except AssertionError as error:
        error.add_note(f"{faulty_call}: {fault}. Exit code {exit_code}:\n{output}")
        raise
    return aws.calls


def check_failure(aws, output, faulty_call, fault):
    """One fault may end a command only before its first change, or in a call that must not be repeated."""
    assert fault
    if faulty_call.operation == "invoke" and not faulty_call.is_read:
        assert "may still be running" in output
        assert aws.calls.count(faulty_call) == 1
    else:
        assert not [call for call in aws.changes if not call.stores_snapshot]
    assert not re.search("has not succeeded|To go back to the data", output)
    assert fault is not CallFault.LOSES_RESPONSE or faulty_call.operation in {"invoke", "copy"}


@pytest.mark.sweep
@pytest.mark.parametrize("name", SCENARIOS)
def test_one_fault_in_any_call_leaves_the_claim_true(name, capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    scenario = SCENARIOS[name]
    for call in check_run(scenario, capsys):
        if scenario.faulty_operations and call.operation not in scenario.faulty_operations:
            continue
        for fault in call.faults:
            check_run(scenario, capsys, call, fault)


# Longer failures

WAITING = ["restore", "restore-old-stack", "stop", "start", "refresh", "destroy"]
NETWORK_ERRORS = [
    EndpointConnectionError(endpoint_url="aws"),
    ConnectTimeoutError(endpoint_url="aws"),
    ConnectionClosedError(endpoint_url="aws"),
    ReadTimeoutError(endpoint_url="aws"),
    IncompleteReadError(actual_bytes=1, expected_bytes=2),
]


def run_with_outage(name, monkeypatch, capsys, error, seconds):
    """Let Auto Scaling's reads fail from the command's first wait on. Return the cluster, exit code and output."""
    cluster = CommandHarness(monkeypatch, capsys, size=1)
    cluster.is_old_stack = SCENARIOS[name].is_old_stack
    SCENARIOS[name].prepare(cluster)
    describe = cluster.describe_auto_scaling_groups

    def begin_outage():
        ends_at = cluster.clock.monotonic() + seconds

        def fail_until_the_end(**request):
            if cluster.clock.monotonic() < ends_at:
                raise error
            return describe(**request)

        cluster.describe_auto_scaling_groups = fail_until_the_end

    cluster.at_step(0, begin_outage)
    return cluster, *cluster.run(SCENARIOS[name].line)


@pytest.mark.parametrize("name", WAITING)
def test_a_waiting_command_outlasts_minutes_of_throttling(name, monkeypatch, capsys):
    cluster, exit_code, output = run_with_outage(name, monkeypatch, capsys, aws_error("Throttling", 400), 240)
    assert exit_code == 0, output
    SCENARIOS[name].check(cluster, output)


@pytest.mark.parametrize("error", NETWORK_ERRORS, ids=lambda error: type(error).__name__)
def test_a_waiting_command_outlasts_minutes_without_a_network(error, monkeypatch, capsys):
    cluster, exit_code, output = run_with_outage("stop", monkeypatch, capsys, error, 240)
    assert exit_code == 0, output
    assert "A call has failed. Retrying" in output
    SCENARIOS["stop"].check(cluster, output)


@pytest.mark.parametrize("name", WAITING)
def test_a_command_that_gives_up_says_that_it_does_not_know(name, monkeypatch, capsys):
    _, exit_code, output = run_with_outage(name, monkeypatch, capsys, EndpointConnectionError(endpoint_url="aws"), 3600)
    assert exit_code == 2
    assert re.search("(?i)the outcome is unknown.*\n.*(To watch it: etcd-aws status|run this command again)", output)
    assert not re.search("has not succeeded|To go back|cancelled", output)


@pytest.mark.parametrize(
    ("error", "remedy"), [(NoCredentialsError(), "aws login"), (aws_error("AccessDenied", 403), "explain permissions")]
)
def test_missing_credentials_and_permissions_end_a_wait_at_once(monkeypatch, capsys, error, remedy):
    _, exit_code, output = run_with_outage("restore", monkeypatch, capsys, error, 60)
    assert exit_code == 2
    assert "The restore continues" in output
    assert remedy in output


def test_a_change_that_aws_never_confirms_is_reported_as_unknown(monkeypatch, capsys):
    def fail(**_request):
        raise aws_error("InternalServerError", 500)

    cluster = CommandHarness(monkeypatch, capsys, size=1)
    cluster.put_parameter = fail
    exit_code, output = cluster.run("pause etcd --for 1h --reason test")
    assert exit_code == 2
    assert "it is unknown whether AWS has made the change" in output


@pytest.mark.parametrize("name", ["restore-stopped", "restore-old-stack"])
def test_a_restore_never_writes_back_a_size_that_it_has_read(name, monkeypatch, capsys):
    """After a late read, that would undo somebody's resize."""
    cluster = CommandHarness(monkeypatch, capsys, size=1)
    cluster.is_old_stack = SCENARIOS[name].is_old_stack
    SCENARIOS[name].prepare(cluster)

    assert cluster.run(SCENARIOS[name].line)[0] == 0
    assert cluster.resizes == ([0, 1] if cluster.is_old_stack else [1])


def test_a_stopped_cluster_gets_no_request_if_its_group_may_not_be_resized(monkeypatch, capsys):
    cluster = CommandHarness(monkeypatch, capsys, size=1)
    stopped(cluster)
    cluster.update_auto_scaling_group = Mock(side_effect=aws_error("AccessDenied", 403))

    assert cluster.run("restore etcd --yes")[0] == 2
    assert "restore-request" not in cluster.world.store.parameters

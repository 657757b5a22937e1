"""``stop``, ``start`` and ``destroy`` check what has become of the data. The lab tests the deletion of the stack."""

import json
from unittest.mock import Mock

import pytest

from etcd_aws.client.backups import BackupClient
from etcd_aws.client.record import read_record
from etcd_aws.client.status import parse_status
from etcd_aws.client.stop_watch import STOPPED, StopWatch
from etcd_aws.commands.destroy.command import DestroyCommand
from etcd_aws.commands.destroy.final_data import FinalData
from etcd_aws.console import Consent
from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.snapshots import seconds_of
from tests.support.operations import ask, discard, has_all_data, request_restore, running, scale
from tests.unit.command.command_harness import CommandHarness, lose

COPY_ROLE = {"LogicalResourceId": "BackupsBucketCopyRole1234"}


@pytest.fixture
def cluster(monkeypatch, capsys):
    return CommandHarness(monkeypatch, capsys)


def group_of(cluster):
    return cluster.describe_auto_scaling_groups(AutoScalingGroupNames=["etcd"])["AutoScalingGroups"][0]


def save(cluster, *, force=False):
    return FinalData(cluster, "etcd", Consent("etcd", ask=False, force=force), print, cluster.clock).save(
        group_of(cluster)
    )


def destroy(cluster, monkeypatch, resources=()):
    """Return the command, and what stands in for the deletion of its stack."""
    command = DestroyCommand(cluster, "etcd", ask=False, clock=cluster.clock)
    delete = Mock()
    monkeypatch.setattr(command, "_find_stack", lambda: {"StackId": "arn"})
    monkeypatch.setattr(command, "_group", lambda _: group_of(cluster))
    monkeypatch.setattr(command, "_resources", lambda _: resources)
    monkeypatch.setattr(command, "_explain", Mock())
    monkeypatch.setattr(command, "_delete", delete)
    return command, delete


# stop and start


def test_stop_names_its_final_snapshot_and_the_skipped_checks(cluster):
    exit_code, output = cluster.run("stop etcd --yes")
    assert (exit_code, "last.db" in output) == (0, True)
    assert cluster.data_of("v1") == cluster.world.written

    report = json.loads(cluster.world.store.parameters["last-snapshot"])
    cluster.world.store.parameters["last-snapshot"] = json.dumps(report | {"skipped": "etcd was not started."})
    assert "Skipped checks: etcd was not started." in cluster.run("stop etcd --yes")[1]

    assert cluster.run("start etcd")[0] == 0
    assert has_all_data(cluster.world)


def test_stop_promises_no_snapshot_of_discarded_data(cluster):
    discard(cluster.world)
    exit_code, output = cluster.run("stop etcd --yes")
    assert (exit_code, "WITHOUT a final snapshot" in output) == (0, True)


def test_stop_is_refused_if_the_data_is_discarded_during_the_prompt(cluster, monkeypatch):
    monkeypatch.setattr("builtins.input", lambda _: discard(cluster.world) or "yes")
    assert cluster.run("stop etcd")[0] == 2
    assert not cluster.resizes


@pytest.mark.parametrize("overtake", [discard, ask])
def test_stop_fails_if_its_final_snapshot_will_not_be_used(cluster, overtake):
    cluster.at_step(0, lambda: overtake(cluster.world))
    exit_code, output = cluster.run("stop etcd --yes")
    assert (exit_code, "discard during the stop" in output) == (2, True)


def test_stop_fails_if_somebody_cancels_it(cluster):
    cluster.at_step(0, lambda: setattr(cluster.world.group, "desired", 3))
    exit_code, output = cluster.run("stop etcd --yes")
    assert (exit_code, "is not stopped" in output) == (2, True)


def test_a_stop_does_not_wait_for_a_quorum_that_is_lost_meanwhile(cluster):
    cluster.at_step(0, lambda: lose(cluster, 2))
    exit_code, output = cluster.run("stop etcd --yes")
    assert (exit_code, "has lost its quorum" in output) == (2, True)


@pytest.mark.parametrize("line", ["stop etcd --yes", "refresh etcd --yes"])
def test_a_command_that_would_interfere_with_a_restore_is_refused(cluster, line):
    cluster.describe_instance_refreshes = lambda **_: {"InstanceRefreshes": []}
    request_restore(cluster.world)
    exit_code, output = cluster.run(line)
    assert (exit_code, "a restore is replacing" in output) == (2, True)
    assert not cluster.resizes


def test_stop_is_refused_while_an_earlier_restore_request_could_still_apply(cluster):
    ask(cluster.world)
    assert cluster.run("stop etcd --yes")[0] == 2
    cluster.world.live(minutes=2)
    assert cluster.run("stop etcd --yes")[0] == 0


def test_start_is_ready_only_when_the_write_fence_is_gone(cluster):
    cluster.world.backups.failures = [RuntimeError("S3 refuses")] * 99
    scale(cluster.world, 0, minutes=1)
    assert cluster.run("start etcd")[0] == 0
    assert has_all_data(cluster.world)


def test_start_fails_if_somebody_stops_the_cluster(cluster):
    scale(cluster.world, 0)
    cluster.at_step(0, lambda: setattr(cluster.world.group, "desired", 0))
    exit_code, output = cluster.run("start etcd")
    assert (exit_code, "somebody has stopped" in output) == (2, True)


def test_start_and_status_report_a_conflict_of_users(cluster):
    cluster.setup["problems"] = ["the etcd user shop was not created by the controller"]
    exit_code, output = cluster.run("start etcd")
    assert (exit_code, "Warning: the etcd user shop" in output) == (0, True)
    exit_code, output = cluster.run("status etcd")
    assert (exit_code, "Conflict: the etcd user shop" in output) == (1, True)


# destroy


@pytest.mark.parametrize("may_read_status", [True, False])
def test_destroy_saves_every_acknowledged_write_of_a_healthy_cluster(cluster, may_read_status):
    cluster.may_read_status = may_read_status
    name = save(cluster)
    assert name.startswith("last.db@")
    assert cluster.data_of(name) == cluster.world.written


def test_destroy_does_not_mistake_a_stopped_cluster_for_a_lost_quorum(cluster):
    def slow_status():
        """Answer as a status does that has read the record before the cluster ended, and etcd afterwards."""
        status = cluster.status()
        scale(cluster.world, 0)
        return parse_status(status | {"plan": status["plan"] | {"reason": "QUORUM_LOST"}})

    cluster.world.group.desired = 0
    watch = StopWatch(cluster.clock, lambda: group_of(cluster), slow_status, lambda: read_record(cluster, "etcd"))

    assert watch.describe() == STOPPED


def test_destroy_fences_a_cluster_whose_instances_are_protected(cluster):
    cluster.world.group.protect(min(cluster.world.in_service()))
    assert cluster.data_of(save(cluster)) == cluster.world.written


@pytest.mark.parametrize("may_read_status", [True, False])
@pytest.mark.parametrize("trouble", ["paused", "dead", "discarded"])
def test_destroy_takes_an_unfenced_snapshot_if_the_controller_takes_none(cluster, trouble, may_read_status):
    cluster.may_read_status = may_read_status
    cluster.has_controller = trouble != "dead"
    if trouble == "paused":
        cluster.world.pause(minutes=60)
    if trouble == "discarded":
        discard(cluster.world)
    before = set(cluster.world.written)

    name = save(cluster)

    assert name.startswith("manual.db@")
    assert cluster.data_of(name) >= before


def test_destroy_needs_force_while_a_healthy_cluster_waits_for_a_restore(cluster):
    request_restore(cluster.world)
    with pytest.raises(CommandError, match="Wait until the restore has ended"):
        save(cluster)
    assert save(cluster, force=True).startswith("manual.db@")


def test_destroy_makes_the_survivors_data_the_default_choice(cluster):
    cluster.back_up()
    lose(cluster, 2)
    name = save(cluster)
    assert name.startswith("manual.db@")
    assert cluster.data_of(name) == cluster.world.written


def test_destroy_names_the_backup_if_the_survivor_is_behind_it(cluster, monkeypatch):
    cluster.back_up()
    backup = cluster.snapshots[-1]
    lose(cluster, 2)
    find = BackupClient.find
    monkeypatch.setattr(
        BackupClient,
        "find",
        lambda *arguments: find(*arguments)._replace(
            cluster=f"{cluster.world.store.record.cluster_id:x}", revision=999
        ),
    )

    assert save(cluster) == f"{backup['key']}@{backup['time']}"
    assert [snapshot["key"] for snapshot in cluster.snapshots if snapshot["time"] > backup["time"]] == ["replaced.db"]


def test_the_stack_is_not_deleted_and_writes_resume_if_the_final_snapshot_fails(cluster, monkeypatch):
    cluster.world.backups.failures = [RuntimeError("S3 refuses")] * 99
    command, delete = destroy(cluster, monkeypatch)
    with pytest.raises(CommandError, match="The stop is cancelled"):
        command.run()

    delete.assert_not_called()
    cluster.world.live(minutes=10)
    assert has_all_data(cluster.world)


def test_force_tries_an_unfenced_snapshot_after_the_verified_one_has_failed(cluster):
    cluster.world.backups.failures = [RuntimeError("a page is damaged")]
    assert cluster.data_of(save(cluster, force=True)) == cluster.world.written


def test_the_stack_is_not_deleted_if_somebody_cancels_the_stop(cluster, monkeypatch):
    cluster.at_step(0, lambda: setattr(cluster.world.group, "desired", 3))
    command, delete = destroy(cluster, monkeypatch)
    with pytest.raises(CommandError, match="nothing was deleted"):
        command.run()
    delete.assert_not_called()


def test_destroy_of_a_stopped_cluster_prints_how_to_restore_its_final_snapshot(cluster, monkeypatch, capsys):
    scale(cluster.world, 0)
    command, delete = destroy(cluster, monkeypatch)
    command.run()

    output = capsys.readouterr().out
    assert '"etcd:backup_bucket": "backups"' in output
    assert f"etcd-aws restore etcd last.db@{cluster.snapshots[-1]['time']}" in output
    delete.assert_called_once()


@pytest.mark.parametrize("arrives", [True, False])
def test_destroy_waits_a_limited_time_for_the_copy(cluster, monkeypatch, capsys, arrives):
    cluster.copy_lag_s = 5
    cluster.at_step(20, lambda: setattr(cluster, "copy_lag_s", 0 if arrives else 5))
    command, delete = destroy(cluster, monkeypatch, [COPY_ROLE])
    command.run()

    assert ("may lack the final snapshot" in capsys.readouterr().out) != arrives
    assert running(cluster.world) == 0
    delete.assert_called_once()


@pytest.mark.parametrize(("lacks_since_s", "is_copied"), [(0, False), (1, True)])
def test_destroy_does_not_wait_for_later_snapshots_to_be_copied(cluster, monkeypatch, capsys, lacks_since_s, is_copied):
    scale(cluster.world, 0)
    cluster.copy_lag_s = 5
    cluster.copy_missing_since = seconds_of(cluster.snapshots[-1]) + lacks_since_s
    command, _ = destroy(cluster, monkeypatch, [COPY_ROLE])
    command.run()
    assert ("Copy of the final snapshot: complete" in capsys.readouterr().out) == is_copied


def test_destroy_saves_what_clients_write_while_it_waits_for_the_copy(cluster, monkeypatch, capsys):
    cluster.world.pause(minutes=60)
    cluster.copy_lag_s = 5
    cluster.at_step(5, lambda: cluster.world.write() and setattr(cluster, "copy_lag_s", 0))
    command, delete = destroy(cluster, monkeypatch, [COPY_ROLE])
    command.run()

    output = capsys.readouterr().out
    copied, named = (f"{snapshot['key']}@{snapshot['time']}" for snapshot in cluster.snapshots[-2:])
    assert f"may lack the writes after {copied}" in output
    assert f"The data is in {named}" in output
    assert cluster.data_of(copied) < cluster.data_of(named)
    delete.assert_called_once()


def test_destroy_does_not_claim_that_replaced_data_is_copied(cluster, capsys):
    FinalData(cluster, "etcd", Consent("etcd", ask=False), print, cluster.clock).wait_for_copy("replaced.db@v1")
    assert "may lack the final snapshot" in capsys.readouterr().out


def test_destroy_does_not_resize_a_group_that_is_being_deleted(cluster):
    group = group_of(cluster) | {"Status": "Delete in progress"}
    name = FinalData(cluster, "etcd", Consent("etcd", ask=False), print, cluster.clock).save(group)
    assert (name.startswith("manual.db@"), cluster.resizes) == (True, [])


def test_the_stack_is_not_deleted_if_the_cluster_is_started_during_the_wait_for_the_copy(cluster, monkeypatch):
    cluster.copy_lag_s = 5
    cluster.at_step(20, lambda: setattr(cluster.world.group, "desired", 3))
    command, delete = destroy(cluster, monkeypatch, [COPY_ROLE])
    with pytest.raises(CommandError, match="nothing was deleted"):
        command.run()
    delete.assert_not_called()


def test_the_stack_is_not_deleted_if_the_cluster_is_started_right_after_its_final_snapshot(cluster, monkeypatch):
    command, delete = destroy(cluster, monkeypatch)
    monkeypatch.setattr(command, "_resources", lambda _: setattr(cluster.world.group, "desired", 3) or ())
    with pytest.raises(CommandError, match="nothing was deleted"):
        command.run()
    delete.assert_not_called()


@pytest.mark.parametrize("record", [None, "damaged", "retired"])
def test_an_instance_in_service_may_have_data_regardless_of_the_record(cluster, record):
    parameters = cluster.world.store.parameters
    retired = json.loads(parameters["record"]) | {"state": "retired", "members": [], "previous_version": None}
    del parameters["record"]
    if record:
        parameters["record"] = json.dumps(retired) if record == "retired" else record
    assert FinalData(cluster, "etcd", Consent("etcd", ask=False), print, cluster.clock).is_unsaved(group_of(cluster))

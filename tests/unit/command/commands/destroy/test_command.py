"""``destroy`` deletes the stack only after the data is saved. The lab tests the deletion itself."""

from unittest.mock import Mock

import pytest

from etcd_aws.commands.destroy.command import DestroyCommand
from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.snapshots import seconds_of
from tests.support.operations import count_running, has_all_data, scale

COPY_ROLE = {"LogicalResourceId": "BackupsBucketCopyRole1234"}


def destroy(cluster, monkeypatch, resources=()):
    """Return the command, and what stands in for the deletion of its stack."""
    command = DestroyCommand(cluster, "etcd", ask=False, clock=cluster.clock)
    delete = Mock()
    monkeypatch.setattr(command, "_find_stack", lambda: {"StackId": "arn"})
    monkeypatch.setattr(command, "_group", lambda _: cluster.describe_group())
    monkeypatch.setattr(command, "_resources", lambda _: resources)
    monkeypatch.setattr(command, "_explain", Mock())
    monkeypatch.setattr(command, "_delete", delete)
    return command, delete


def test_the_stack_is_not_deleted_and_writes_resume_if_the_final_snapshot_fails(cluster, monkeypatch):
    cluster.world.backups.failures = [RuntimeError("S3 refuses")] * 99
    command, delete = destroy(cluster, monkeypatch)
    with pytest.raises(CommandError, match="The stop is cancelled"):
        command.run()

    delete.assert_not_called()
    cluster.world.live(minutes=10)
    assert has_all_data(cluster.world)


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
    assert count_running(cluster.world) == 0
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

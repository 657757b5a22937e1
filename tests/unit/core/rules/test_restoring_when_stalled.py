"""The restore of a cluster that confirms reads but commits nothing, as when its members' disks hang."""

import math
from datetime import timedelta
from unittest.mock import Mock, patch

import pytest

from etcd_aws_cluster.api.restore import AcceptedLoss, Phase
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from tests.fakes.etcd_hosts import FAST_SYNC_S
from tests.support.operations import (
    deploy,
    has_all_data,
    report_suspended_launches,
    request_restore,
    stored_record,
    with_data,
)


def set_sync_time(world, sync_s):
    for instance_id in world.in_service():
        world.etcd.slow_disk(instance_id, sync_s)


def confirm_reads_despite_hanging_disks(etcd):
    """Have quorum reads succeed as if they needed only heartbeats, and alarms time out like any other proposal."""
    read = etcd.read
    arm_alarm = etcd.arm_alarm

    def read_without_disk(endpoint):
        with patch.object(etcd, "quorum_read_s", return_value=0):
            return read(endpoint)

    def propose_alarm(endpoint, alarm):
        if all(math.isinf(etcd.write_s(name)) for name in etcd.processes):
            raise EtcdError("etcdserver: request timed out", timed_out=True)
        arm_alarm(endpoint, alarm)

    etcd.read = read_without_disk
    etcd.arm_alarm = propose_alarm


@pytest.fixture
def world():
    world = with_data()
    world.backups.stored["backup"] = frozenset({"from the backup"})
    confirm_reads_despite_hanging_disks(world.etcd)
    set_sync_time(world, math.inf)
    return world


def restore(world, accepted_loss=AcceptedLoss.UNSAVED_DATA):
    request_restore(world, accepted_loss=accepted_loss)
    world.live(minutes=5)
    return stored_record(world).restore_progress


def final_data(world):
    return world.backups.stored[world.store.read().final_snapshot.version]


def test_a_forced_restore_saves_the_data_and_says_that_writes_were_not_blocked(world):
    data = world.data()
    progress = restore(world)

    assert progress.phase is Phase.DONE
    assert progress.replaced.startswith("replaced.db@")
    assert final_data(world) == data
    assert "any write that etcd acknowledges after it is lost" in progress.detail


def test_the_data_is_saved_if_only_one_member_can_send_a_snapshot(world):
    data = world.data()
    world.backups.failures = [EtcdError("timed out")] * 2

    assert restore(world).replaced
    assert final_data(world) == data


def test_ending_a_quorum_without_a_fence_needs_consent(world):
    progress = restore(world, AcceptedLoss.UNREAD_MEMBERS)
    assert (progress.phase, progress.needs) == (Phase.FAILED, AcceptedLoss.UNSAVED_DATA)
    set_sync_time(world, FAST_SYNC_S)
    assert has_all_data(world)


def test_a_write_after_the_unfenced_snapshot_is_saved_by_another_snapshot(world):
    def recover(_snapshot):
        if len(world.backups.requested_snapshots) == 1:
            set_sync_time(world, FAST_SYNC_S)
            assert world.etcd.write("late")

    world.backups.on_stored = recover
    assert restore(world).phase is Phase.DONE
    assert "late" in final_data(world)


def test_a_fence_that_arrives_late_leads_to_a_fenced_snapshot(world):
    def recover(_snapshot):
        if len(world.backups.requested_snapshots) == 1:
            set_sync_time(world, FAST_SYNC_S)
            world.etcd.alarms.add(write_fence(stored_record(world).snapshot_attempt))

    world.backups.on_stored = recover
    assert restore(world, AcceptedLoss.LATER_WRITES).phase is Phase.DONE
    assert world.store.read().final_snapshot.is_fenced


@pytest.mark.parametrize("obstruct", [deploy, report_suspended_launches])
def test_the_group_does_not_refuse_the_restore_of_a_stalled_cluster(world, obstruct):
    world.live(minutes=2)
    obstruct(world)
    assert restore(world).phase is Phase.DONE


def test_a_fence_that_times_out_shows_a_stall_without_the_metrics(world):
    world.etcd.read_metrics = Mock(side_effect=EtcdError("no metrics"))

    def suspend_slowly(_snapshot):
        report_suspended_launches(world)
        world.clock.advance(timedelta(seconds=3))

    world.backups.on_stored = suspend_slowly
    assert restore(world).phase is Phase.DONE

"""A restore and an instance refresh do not break each other."""

from datetime import timedelta
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.restore import AcceptedLoss, Phase
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId, Result, Transition
from etcd_aws_cluster.core.stored.stage import is_forming, is_saving
from tests.support.operations import (
    deploy,
    has_all_data,
    report_suspended_launches,
    request_restore,
    stored_record,
    with_data,
)

BACKUP = frozenset({"from the backup"})


@pytest.fixture
def world():
    world = with_data()
    world.backups.stored["backup"] = BACKUP
    return world


def deploy_until_a_learner_waits(world):
    world.boots["i-0004"] = False
    deploy(world)
    world.group.advance()
    world.run(run_s=12)
    assert [member.instance for member in stored_record(world).members if member.is_learner] == ["i-0004"]


def refresh_status(world):
    (refresh,) = world.group.api.describe_instance_refreshes(AutoScalingGroupName="etcd")["InstanceRefreshes"]
    return refresh["Status"]


def is_restored(world):
    return stored_record(world).restore_progress.phase is Phase.DONE and world.data() >= BACKUP and world.write()


def test_a_refresh_is_cancelled_if_its_first_instance_does_not_join(world):
    deploy_until_a_learner_waits(world)
    world.live(minutes=17)
    assert refresh_status(world) == "Cancelled"


def test_a_cluster_that_accepts_writes_is_not_ended_during_a_refresh(world):
    deploy(world)
    request_restore(world)
    world.run(run_s=12)

    progress = stored_record(world).restore_progress
    assert progress.phase is Phase.FAILED
    assert "aws autoscaling cancel-instance-refresh --auto-scaling-group-name etcd" in progress.detail
    assert world.store.read().final_snapshot is None, "writes were blocked for nothing"
    world.live(minutes=5)
    assert refresh_status(world) == "Successful"
    assert has_all_data(world)


@pytest.mark.parametrize(
    ("obstruct", "remedy"), [(deploy, "cancel-instance-refresh"), (report_suspended_launches, "resume-processes")]
)
def test_an_obstacle_that_appears_during_the_final_snapshot_fails_the_restore(world, obstruct, remedy):
    def obstruct_slowly(_snapshot):
        assert is_saving(stored_record(world))
        obstruct(world)
        world.clock.advance(timedelta(seconds=3))

    world.backups.on_stored = obstruct_slowly
    request_restore(world)
    world.live(minutes=5)

    assert remedy in stored_record(world).restore_progress.detail
    assert has_all_data(world)


def test_a_cluster_whose_alarm_blocks_writes_is_restored_during_a_refresh(world):
    (voter, *_) = stored_record(world).members
    world.etcd.arm_alarm(voter.client_urls[0], EtcdAlarm(MemberId(0), "CORRUPT"))
    deploy(world)
    request_restore(world, accepted_loss=AcceptedLoss.UNSAVED_DATA)
    world.live(minutes=5)
    assert is_restored(world)


def test_a_restore_continues_if_the_refreshes_cannot_be_read(world, monkeypatch):
    monkeypatch.setattr(world.group, "is_refreshing", Mock(side_effect=AwsError("AccessDenied")))
    request_restore(world)
    world.live(minutes=5)
    assert is_restored(world)


def test_a_cluster_without_a_quorum_is_restored_during_a_refresh_which_then_succeeds(world):
    deploy_until_a_learner_waits(world)
    for instance_id in sorted(world.in_service())[:2]:
        world.group.lose(instance_id)
    world.let_hosts_act()

    request_restore(world, accepted_loss=AcceptedLoss.UNREAD_MEMBERS)
    world.live(minutes=10)

    assert ("i-0004", Transition.LAUNCHING, Result.ABANDON) in world.group.completed
    assert is_restored(world)
    assert refresh_status(world) == "Successful"


def test_a_deployment_repairs_a_restore_whose_hosts_do_not_boot(world):
    world.boots |= dict.fromkeys(["i-0004", "i-0005", "i-0006"], False)
    request_restore(world)
    world.live(minutes=11)
    assert is_forming(stored_record(world))

    deploy(world)
    world.live(minutes=15)

    assert is_restored(world)
    assert refresh_status(world) == "Successful"

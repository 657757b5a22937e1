"""A cluster that has lost all its instances is recovered automatically, if that is enabled."""

from collections.abc import Callable
from datetime import timedelta

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.facts.model import InstanceId
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.rules.lost_cluster import recover_lost_cluster
from tests.builders import decide
from tests.support.lost_views import LOST_BESIDE_ANOTHER, lost
from tests.support.operations import count_running, discard, request_restore_by_resize, with_data
from tests.world import World

RECOVERING = Policy(oldest_recovery=timedelta(minutes=75))


def backed_up(policy: Policy = RECOVERING) -> World:
    """Return a cluster to which clients write, with a snapshot that has everything until now."""
    world = with_data(policy=policy)
    world.backups.take_hourly(world.clock.now())
    return world


def lose_all(world: World) -> None:
    """Have every host die at once."""
    for instance_id in world.group.instances:
        world.group.lose(instance_id)


def has_come_back(world: World) -> bool:
    """Whether another cluster serves, with all that was in the final snapshot."""
    assert world.backups.newest
    saved = world.backups.stored[world.backups.newest[1]]
    is_complete = len(world.in_service()) == world.group.desired
    return is_complete and world.data() >= saved and bool(saved) and world.write()


def is_refused(world: World, why: str = "") -> bool:
    """Whether the cluster is left to a person, as without the setting."""
    return "QUORUM_LOST" in world.telemetry.decisions[-1] and why in world.telemetry.decisions[-1]


def test_a_cluster_that_has_lost_all_instances_is_recovered_from_its_newest_snapshot() -> None:
    world = backed_up()
    world.live(minutes=30)
    lose_all(world)
    world.run()
    assert world.telemetry.gauges[Metric.QUORUM_LOST] == 1, "the alarm must fire, because writes were lost"
    world.live(minutes=5)
    assert has_come_back(world)
    assert world.telemetry.gauges[Metric.QUORUM_LOST] == 0


def test_a_lost_cluster_is_recovered_in_a_group_that_launches_before_it_terminates() -> None:
    world = backed_up()
    world.group.launch_before_terminating()
    lose_all(world)
    world.live(minutes=10)
    assert has_come_back(world)


def test_a_lost_cluster_is_not_recovered_unless_the_setting_is_enabled() -> None:
    world = backed_up(Policy())
    lose_all(world)
    world.live(minutes=30)
    assert is_refused(world)


def test_instances_that_die_hours_apart_are_remembered() -> None:
    world = backed_up()
    first, second, last = world.group.in_service()
    world.boots[last] = False
    world.etcd.stop(last)
    world.group.lose(first)
    world.group.lose(second)
    world.live(minutes=2)
    world.group.instances.forgotten = {first, second}
    world.live(minutes=60)
    assert is_refused(world)
    world.group.lose(last)
    world.live(minutes=5)
    assert has_come_back(world)


def test_an_instance_that_ec2_forgot_before_its_termination_was_recorded_may_have_data() -> None:
    world = backed_up()
    first, *_ = world.group.in_service()
    lose_all(world)
    world.group.instances.forgotten = {first}
    world.live(minutes=30)
    assert is_refused(world)


def test_only_an_instance_that_ec2_reports_as_terminated_is_noted_as_terminated() -> None:
    """The first instance has left the group, and the record notes the termination of the other two."""
    assert "INSTANCE_TERMINATED" in decide(lost(2, 3, ec2="terminated"), RECOVERING)
    assert "QUORUM_LOST" in decide(lost(2, 3, ec2="absent"), RECOVERING)


def stop(world: World, instance_id: InstanceId) -> None:
    world.group.instances[instance_id].state = "stopped"


def set_aside(world: World, instance_id: InstanceId) -> None:
    world.group.enter_standby(instance_id)
    world.stop_for_good(instance_id)


@pytest.mark.parametrize("spare", [stop, set_aside, World.stop_for_good])
def test_one_instance_that_is_left_may_have_newer_data(spare: Callable[[World, InstanceId], None]) -> None:
    world = backed_up()
    left, *others = world.group.in_service()
    spare(world, left)
    for instance_id in others:
        world.group.lose(instance_id)
    world.live(minutes=30)
    assert is_refused(world)
    assert len(world.etcd.clusters) == 1


def test_an_instance_that_the_record_does_not_name_may_have_newer_data() -> None:
    assert recover_lost_cluster(lost(1, 2, 3), RECOVERING, LOST_BESIDE_ANOTHER.stored.record)
    assert not recover_lost_cluster(LOST_BESIDE_ANOTHER, RECOVERING, LOST_BESIDE_ANOTHER.stored.record)


def test_a_lost_cluster_with_overdue_backups_is_not_recovered_automatically() -> None:
    world = backed_up()
    world.live(minutes=80)
    lose_all(world)
    world.live(minutes=5)
    assert is_refused(world, "backups were overdue")


def test_a_lost_cluster_is_not_recovered_until_it_has_a_snapshot() -> None:
    world = with_data(policy=RECOVERING)
    lose_all(world)
    world.live(minutes=5)
    assert is_refused(world, "there is no whole snapshot")


def test_a_lost_cluster_is_recovered_at_most_once_a_day() -> None:
    world = backed_up()
    lose_all(world)
    world.live(minutes=10)
    assert has_come_back(world)
    world.backups.take_hourly(world.clock.now())
    lose_all(world)
    world.live(minutes=10)
    assert is_refused(world, "already restored automatically at")
    for _ in range(24 * 3):
        world.clock.advance(timedelta(minutes=20))
        world.run()
    world.live(minutes=10)
    assert has_come_back(world)


def test_a_recovered_cluster_can_scale_to_zero_and_back() -> None:
    world = backed_up()
    lose_all(world)
    world.live(minutes=10)
    for desired in (0, 3):
        world.group.desired = desired
        world.live(minutes=5)
        assert count_running(world) == desired
        assert world.telemetry.gauges[Metric.QUORUM_LOST] == 0
    assert has_come_back(world)


def test_a_pause_a_restore_or_a_discard_prevents_the_automatic_recovery() -> None:
    world = backed_up()
    world.pause(minutes=120)
    lose_all(world)
    world.live(minutes=80)
    assert is_refused(world)
    world.live(minutes=40)
    assert has_come_back(world), "it must recover although EC2 has forgotten the instances"

    for at_work in (request_restore_by_resize, discard):
        world = backed_up()
        lose_all(world)
        at_work(world)
        world.live(minutes=5)
        assert is_refused(world)


def test_a_request_to_the_backup_function_that_fails_is_repeated() -> None:
    world = backed_up()
    newest, world.backups.newest = world.backups.newest, None
    lose_all(world)
    world.live(minutes=3)
    assert is_refused(world)
    world.backups.newest = newest
    world.live(minutes=5)
    assert has_come_back(world)


def test_a_cluster_that_is_lost_while_scaling_to_zero_is_recovered_when_the_group_grows() -> None:
    world = backed_up()
    world.group.desired = 0
    lose_all(world)
    world.live(minutes=5)
    world.group.desired = 3
    world.live(minutes=5)
    assert has_come_back(world)

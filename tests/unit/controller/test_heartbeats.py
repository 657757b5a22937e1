"""Instances can wait as long as they have to: each run sends heartbeats, whatever it decides and however it ends."""

from collections.abc import Callable

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.controller import reconcile
from etcd_aws_cluster.core.errors import AwsError, InvariantViolationError
from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.core.stored.record import Stored
from tests.fakes.fake_group import HOOKS
from tests.world import World

MINUTES = 20


def formed(desired: int = 3) -> World:
    """Return a cluster in a group that has no policy to retain instances, as AWS's default is."""
    world = World(desired=desired)
    world.live(minutes=3)
    assert world.is_as_desired()
    world.group.retains_abandoned = False
    set_hook_timeout(world, minutes=5)
    return world


def set_hook_timeout(world: World, *, minutes: int) -> None:
    """Set the hooks' timeout."""
    for hook in HOOKS.values():
        world.group.api.put_lifecycle_hook(
            AutoScalingGroupName=world.group.name, LifecycleHookName=hook, HeartbeatTimeout=60 * minutes
        )


def stop_on_standby(world: World) -> None:
    """Put an instance on standby and stop its etcd, as an operator does for maintenance."""
    aside = world.group.in_service()[0]
    world.group.api.enter_standby(
        AutoScalingGroupName=world.group.name, InstanceIds=[aside], ShouldDecrementDesiredCapacity=False
    )
    world.boots[aside] = False
    world.etcd.stop(aside)


def deny(port: object, call: str) -> None:
    """Have every such call fail from now on."""

    def denied(*_: object) -> None:
        raise AwsError("AccessDenied")

    setattr(port, call, denied)


def test_a_voter_that_cannot_leave_yet_waits_at_its_hook() -> None:
    world = formed()
    stop_on_standby(world)
    world.group.desired = 1  # one of the other two has to go
    world.live(minutes=MINUTES)
    (leaving,) = world.group.held(Transition.TERMINATING)
    assert leaving in world.voters()
    assert world.telemetry.gauges[Metric.CHANGES_REFUSED] == 1


def test_an_instance_that_etcd_rejects_again_and_again_waits_and_is_reported() -> None:
    world = formed(5)
    stop_on_standby(world)  # etcd wants every voter to be connected before it takes another
    world.live(minutes=MINUTES)
    assert len(world.group.instances) == 6, "a launch hook timed out, so the group launched another instance"
    assert len(world.group.held(Transition.LAUNCHING)) == 1
    assert world.telemetry.gauges[Metric.CHANGES_REFUSED] == 1


def deny_writes(world: World) -> None:
    """Have Parameter Store refuse the record."""
    deny(world.store, "write")


def deny_reads(world: World) -> None:
    """Have Parameter Store not answer."""
    deny(world.store, "read")


def deny_ec2(world: World) -> None:
    """Have EC2 say nothing of the instances."""
    deny(world.group, "read")


def spoil_the_record(world: World) -> None:
    """Give the record an unknown schema."""
    world.store.read = lambda: Stored(record=None, error="the record has schema 9")  # type: ignore[method-assign]


@pytest.mark.parametrize("fault", [deny_writes, deny_reads, deny_ec2, spoil_the_record], ids=lambda t: t.__name__)
def test_instances_wait_while_the_controller_cannot_decide(fault: Callable[[World], None]) -> None:
    world = formed()
    world.group.desired = 5
    world.group.terminate(world.group.in_service()[0])
    world.group.advance()
    waiting = world.group.lifecycle_actions()
    assert len(waiting) == 4
    fault(world)
    world.live(minutes=MINUTES)
    assert {i for i, _ in world.group.lifecycle_actions()} == {i for i, _ in waiting}


def test_a_run_that_a_safety_rule_stops_sends_heartbeats(monkeypatch: pytest.MonkeyPatch) -> None:
    def objecting(*_: object) -> None:
        raise InvariantViolationError("INV-0")

    world = formed()
    world.group.desired = 4
    world.group.advance()
    monkeypatch.setattr(reconcile, "check", objecting)
    with pytest.raises(InvariantViolationError):
        world.run()
    assert world.group.calls["heartbeat"] > 0


def test_a_long_run_sends_heartbeats_in_between() -> None:
    world = formed()
    set_hook_timeout(world, minutes=2)
    world.group.desired = 4
    world.group.advance()
    (new_instance,) = world.group.held(Transition.LAUNCHING)
    world.boots[new_instance] = False
    world.clock.on_advance = world.group.advance
    world.run(run_s=600)
    assert world.group.held(Transition.LAUNCHING) == [new_instance]

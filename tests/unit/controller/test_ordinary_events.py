"""Ordinary events of AWS and of operators never cost a quorum or an instance.

Every circumstance is combined with everything that can happen to a member, during a pause and without one. In the end
the group has its size again, and a healthy voter on each instance in service.
"""

import itertools
from collections.abc import Callable

import pytest

from etcd_aws_cluster.core.facts.model import InstanceId, Lifecycle, Result, Transition
from tests.world import World, formed

Event = Callable[[World, InstanceId], object]


def nothing(_world: World, _instance_id: InstanceId) -> None:
    """No special circumstance."""


def goes_on_standby(world: World, instance_id: InstanceId) -> None:
    world.group.enter_standby(instance_id)


def goes_on_standby_and_is_replaced(world: World, instance_id: InstanceId) -> None:
    world.group.enter_standby(instance_id, is_replaced=True)


def was_on_standby(world: World, instance_id: InstanceId) -> None:
    """Bring an instance back from an hour of maintenance, in which its etcd was stopped."""
    world.group.enter_standby(instance_id)
    world.stop_for_good(instance_id)
    world.live(minutes=5)
    del world.boots[instance_id]
    world.group.exit_standby(instance_id)


def is_protected(world: World, instance_id: InstanceId) -> None:
    world.group.protect(instance_id)


def is_retained(world: World, instance_id: InstanceId) -> None:
    """Have the hook of a terminating instance time out, as it does if the controller is away for long."""
    world.group.terminate(instance_id)
    world.group.complete(instance_id, Transition.TERMINATING, Result.ABANDON)


def has_a_group_that_launches_first(world: World, _instance_id: InstanceId) -> None:
    world.group.launch_before_terminating()


def is_in_a_disrupted_zone(world: World, instance_id: InstanceId) -> None:
    world.group.instances.disrupted = {world.group.instances[instance_id].zone}


def host_dies(world: World, instance_id: InstanceId) -> None:
    world.group.lose(instance_id)


def etcd_stops_for_good(world: World, instance_id: InstanceId) -> None:
    world.stop_for_good(instance_id)


def is_terminated(world: World, instance_id: InstanceId) -> None:
    world.group.terminate(instance_id)


def group_grows(world: World, _instance_id: InstanceId) -> None:
    world.group.desired += 2


def group_shrinks(world: World, _instance_id: InstanceId) -> None:
    world.group.desired -= 1


CIRCUMSTANCES = (
    nothing,
    goes_on_standby,
    goes_on_standby_and_is_replaced,
    was_on_standby,
    is_protected,
    is_retained,
    has_a_group_that_launches_first,
    is_in_a_disrupted_zone,
)
EVENTS = (host_dies, etcd_stops_for_good, is_terminated, group_grows, group_shrinks)
ASIDE = {Lifecycle.STANDBY, Lifecycle.TERMINATING_RETAINED}


@pytest.mark.sweep
@pytest.mark.parametrize("circumstance", CIRCUMSTANCES, ids=lambda event: event.__name__)
@pytest.mark.parametrize("event", EVENTS, ids=lambda event: event.__name__)
def test_a_cluster_heals_after_each_event_in_each_circumstance(circumstance: Event, event: Event) -> None:
    problems = []
    for pause_min, is_same in itertools.product((0, 10), (False, True)):
        world = formed(3)
        one, other, _ = world.group.in_service()
        circumstance(world, one)
        world.live(minutes=5)
        world.pause(minutes=pause_min)
        event(world, one if is_same else other)
        world.live(minutes=pause_min + 15)
        if problem := what_is_wrong(world):
            decision = world.telemetry.decisions[-1] if world.telemetry.decisions else ""
            problems.append(f"same instance: {is_same}, pause: {pause_min} min: {problem}. {decision}")
    assert not problems, "\n".join(problems)


def what_is_wrong(world: World) -> str:
    """Return what is not as it should be; empty if all is."""
    lifecycles = {i.instance_id: i.lifecycle for i in world.group.read(()).instances}
    running = {name for name, process in world.etcd.processes.items() if process.is_ready}
    in_service, voters = world.in_service(), world.voters()
    if len(in_service) != world.group.desired:
        return f"{len(in_service)} of {world.group.desired} instances are in service"
    if missing := in_service - (voters & running):
        return f"{missing} are in service without a voter that runs"
    if others := {name for name in voters - in_service if lifecycles.get(InstanceId(name)) not in ASIDE}:
        return f"{others} are still members"
    return ""


def test_instances_can_be_resized_without_a_quorum_and_none_is_replaced() -> None:
    """Follow docs/runbook.md#quorumlost. No instance may be replaced, because each has a part of the data."""
    world = formed(3)
    before = world.in_service()
    group, health = world.group.name, ["HealthCheck", "ReplaceUnhealthy"]
    small = world.group.in_service()[:2]
    for each in small:
        world.stop_for_good(each)
    world.live(minutes=5)
    world.pause(minutes=120)
    world.group.api.suspend_processes(AutoScalingGroupName=group, ScalingProcesses=health)
    for each in small:
        world.group.instances[each].state = "stopped"
        world.live(minutes=3)
        world.group.instances[each].state = "running"
        world.boots[each] = True
        world.live(minutes=2)
    world.group.api.resume_processes(AutoScalingGroupName=group)
    world.pause(minutes=0)
    world.live(minutes=5)
    assert world.is_as_desired()
    assert world.in_service() == before

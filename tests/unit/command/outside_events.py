"""What cost tools and people do to a cluster's group and bucket, and a harness in which that happens."""

from collections.abc import Callable
from datetime import timedelta
from enum import Flag, auto
from typing import NamedTuple

from etcd_aws_cluster.api.snapshots import HOURLY, name_of
from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.status.backups import last_backup
from tests.support.held_voters import slow_down_final_snapshots
from tests.support.manual_changes import TERMINATE, change_hooks
from tests.support.troubles import refuse_launches
from tests.unit.command.command_harness import CommandHarness

_MAX_SIZE = 10
_SNAPSHOT_S = 30
_SHORT_STEPS = 12
"""After this many steps, a command is only waiting for a timer, so each further step takes minutes."""
_LONG_STEP = timedelta(minutes=2)
_NIGHT = timedelta(minutes=10)


class EventHarness(CommandHarness):
    """A cluster whose group has the stack's limits, and whose final snapshots take time, as real ones do.

    Attributes:
        taken: The data that each snapshot had when it was taken, by its name.
        after_scaling: Is called whenever Auto Scaling has acted, before the hosts and the controller do.
    """

    def __init__(self, monkeypatch, capsys):
        super().__init__(monkeypatch, capsys)
        world = self.world
        world.group.api.update_auto_scaling_group(AutoScalingGroupName="etcd", MinSize=self.size, MaxSize=_MAX_SIZE)
        change_hooks(world.group, TERMINATE, HeartbeatTimeout=int(world.policy.terminate_hook_timeout.total_seconds()))

        self.taken = {}
        self.after_scaling = lambda: None
        self._steps_of_command = 0

        self._let_group_act = world.group.advance
        world.group.advance = self._advance_group
        slow_down_final_snapshots(world, _SNAPSHOT_S)

    def run(self, line):
        self._steps_of_command = 0
        return super().run(line)

    def step(self, _seconds=0):
        # The worst moment for the schedule's snapshot is just after the operator has confirmed a restore.
        if self._steps_of_command == 0 and self.world.write():
            self.back_up(HOURLY)
        self._steps_of_command += 1

        super().step()
        if self._steps_of_command > _SHORT_STEPS:
            self.world.clock.advance(_LONG_STEP)

    def wait(self, *, minutes):
        """Let time pass without a command."""
        self._steps_of_command = _SHORT_STEPS
        end = self.clock.now() + minutes * 60
        while self.clock.now() < end:
            self.step()

    def status(self):
        status = super().status()
        backup = status.get("backup") or last_backup(lambda: (None, self.snapshots[-1]))
        return status | {"group": self.world.group.interventions(), "backup": backup}

    def running_instances(self):
        return [instance.instance_id for instance in self.world.group.instances.values() if instance.is_up]

    def stop_instance(self, instance_id):
        self.world.group.instances.set_state(instance_id, "stopped")
        if instance_id in self.world.etcd.processes:
            self.world.etcd.stop(instance_id)

    def _advance_group(self):
        self._let_group_act()
        self.after_scaling()

    def _add_to_listing(self, snapshot):
        super()._add_to_listing(snapshot)
        self.taken[name_of(snapshot)] = self.world.backups.get(snapshot["key"], snapshot["version"])


class Moment(Flag):
    """When an event happens, relative to the operator's command."""

    DEPLOYMENT = auto()
    LONG_BEFORE = auto()
    JUST_BEFORE = auto()
    DURING = auto()


class OutsideEvent(NamedTuple):
    """An event, and the moments at which it is tried."""

    happen: Callable[[EventHarness], None]
    moments: Moment = Moment.LONG_BEFORE | Moment.JUST_BEFORE | Moment.DURING


def stop_a_member(cluster):
    """Stop the leader, whose loss is the most disruptive. Without a leader, stop any instance that runs."""
    world = cluster.world
    candidates = [world.leader()] if world.write() else cluster.running_instances()
    for instance_id in candidates[:1]:
        cluster.stop_instance(instance_id)


def stop_everything_for_a_night(cluster):
    """Act as an instance scheduler: stop each instance that runs, also those that replace the stopped ones."""
    morning = cluster.clock.now() + _NIGHT.total_seconds()
    stopped = set()

    def stop_running_instances():
        if cluster.clock.now() < morning:
            for instance_id in sorted(set(cluster.running_instances()) - stopped):
                cluster.stop_instance(instance_id)
                stopped.add(instance_id)

    stop_running_instances()
    cluster.after_scaling = stop_running_instances


def stop_the_next_launch(cluster):
    """Stop an instance before the controller has seen it."""

    def stop_if_launched():
        if launching := cluster.world.group.held(Transition.LAUNCHING):
            cluster.stop_instance(launching[0])
            cluster.after_scaling = lambda: None

    cluster.after_scaling = stop_if_launched


def stop_the_next_joining_instance(cluster):
    """Stop an instance that the controller has given a member, before its etcd starts."""
    world = cluster.world
    boot = world.boot

    def stop_if_listed(instance_id, record):
        if instance_id in record.member_instances and instance_id in world.group.held(Transition.LAUNCHING):
            cluster.stop_instance(instance_id)
            world.boot = boot
        else:
            boot(instance_id, record)

    world.boot = stop_if_listed


def after_a_lost_host(event):
    """Return the event, for the replacement of a lost host."""

    def happen(cluster):
        event(cluster)
        cluster.lose_instances(1)

    return happen


def suspend_launches(cluster):
    cluster.world.group.suspend_launches()


def set_all_sizes_to_zero(cluster):
    sizes = {"MinSize": 0, "MaxSize": 0, "DesiredCapacity": 0}
    cluster.world.group.api.update_auto_scaling_group(AutoScalingGroupName="etcd", **sizes)


def hold_a_voter(cluster):
    """Terminate two instances while none can launch. The controller lets one voter leave, and holds the other."""
    world = cluster.world
    refuse_launches(world)
    for instance_id in sorted(world.in_service())[:2]:
        world.group.terminate(instance_id)


_BEFORE = Moment.LONG_BEFORE | Moment.JUST_BEFORE

EVENTS = {
    "stopped_member": OutsideEvent(stop_a_member),
    "night": OutsideEvent(stop_everything_for_a_night),
    "stopped_launch": OutsideEvent(stop_the_next_launch, Moment.JUST_BEFORE),
    "stopped_joiner": OutsideEvent(stop_the_next_joining_instance, Moment.JUST_BEFORE),
    "stopped_replacement": OutsideEvent(after_a_lost_host(stop_the_next_launch), _BEFORE),
    "stopped_learner": OutsideEvent(after_a_lost_host(stop_the_next_joining_instance), _BEFORE),
    "launch_suspended": OutsideEvent(suspend_launches, Moment.JUST_BEFORE | Moment.DURING),
    "sizes_zero": OutsideEvent(set_all_sizes_to_zero),
    "held_voter": OutsideEvent(hold_a_voter, _BEFORE),
    "versioning_suspended": OutsideEvent(
        lambda cluster: cluster.set_versioning("Suspended"), Moment.DEPLOYMENT | Moment.JUST_BEFORE | Moment.DURING
    ),
    "never_versioned": OutsideEvent(lambda cluster: cluster.set_versioning(None), Moment.DEPLOYMENT),
}

"""What cost tools and people do to a cluster's group and bucket, and a harness in which that happens."""

from collections.abc import Callable
from datetime import timedelta
from enum import Flag, auto
from typing import NamedTuple

from etcd_aws_cluster.api.snapshots import HOURLY, name_of
from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.status.backups import last_backup
from etcd_aws_cluster.status.function import add_alarms
from lab.local_aws.autoscaling.ports import ApiError
from tests.support.command_harness import CommandHarness
from tests.support.held_voters import slow_down_final_snapshots
from tests.support.manual_changes import TERMINATE, change_hooks, detach
from tests.support.operations import add_voter_by_hand, remove_member
from tests.support.troubles import fail_on_volume_key, refuse_launches
from tests.unit.command.stopped_cluster import delete_parameters

_MAX_SIZE = 10
_SNAPSHOT_S = 30
_SHORT_STEPS = 12
"""After this many steps, a command is only waiting for a timer, so each further step takes minutes."""
_LONG_STEP = timedelta(minutes=2)
_NIGHT = timedelta(minutes=10)
_JOIN_ALARM_S = 20 * 60
"""How long CloudWatch keeps JoinTimeout on after an instance was overdue."""


class EventHarness(CommandHarness):
    """A cluster whose group has the stack's limits, and whose final snapshots take time, as real ones do.

    Attributes:
        taken: The data that each snapshot had when it was taken, by its name.
        after_scaling: Is called whenever Auto Scaling has acted, before the hosts and the controller do.
        lost_image: The ID of the group's image if it is deregistered.
        set_aside: The names of the voters that a person has put on standby, detached or added by hand.
        repairs: Functions that undo an event, each under a pattern that a message must match to lead an operator to it.
    """

    def __init__(self, monkeypatch, capsys):
        super().__init__(monkeypatch, capsys)
        world = self.world
        world.group.api.update_auto_scaling_group(AutoScalingGroupName="etcd", MinSize=self.size, MaxSize=_MAX_SIZE)
        change_hooks(world.group, TERMINATE, HeartbeatTimeout=int(world.policy.terminate_hook_timeout.total_seconds()))

        self.taken = {}
        self.after_scaling = lambda: None
        self.lost_image = None
        self.set_aside = set()
        self.repairs = {}
        self._steps_of_command = 0
        self._join_alarm_ends_at = 0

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
        if self.clock.now() < self._join_alarm_ends_at:
            status = add_alarms(status, ["JoinTimeout"])
        if self.lost_image and status["instances"]:
            status["image"] = {"id": self.lost_image, "created_at": None, "newer": ""}

        backup = status.get("backup") or last_backup(lambda: (None, self.snapshots[-1]))
        return status | {"group": self.world.group.interventions(), "backup": backup}

    def running_instances(self):
        return [instance.instance_id for instance in self.world.group.instances.values() if instance.is_up]

    def has_left_standby(self):
        """Whether an instance has left standby beside its replacement, so that AWS has raised the group's size."""
        return bool(self.set_aside) and self.world.group.desired == self.size + 1

    def instances_in_group(self):
        """Return the instances that the group lists, except for its warm pool."""
        instances = self.describe_group()["Instances"]
        return {instance["InstanceId"] for instance in instances if not instance["LifecycleState"].startswith("Warmed")}

    def describe_stacks(self, **request):
        """A stack's deletion waits neither for a detached instance nor for the warm pool."""
        if self.stack_status == "DELETE_IN_PROGRESS" and not self.instances_in_group():
            self.stack_status = "DELETE_COMPLETE"
        return super().describe_stacks(**request)

    def stop_instance(self, instance_id):
        self.world.group.instances.set_state(instance_id, "stopped")
        if instance_id in self.world.etcd.processes:
            self.world.etcd.stop(instance_id)

    def _advance_group(self):
        self._let_group_act()
        self.after_scaling()
        self._evaluate_join_alarm()

    def _evaluate_join_alarm(self):
        group = self.world.group
        now = self.clock.now()
        for instance_id in group.held(Transition.LAUNCHING):
            if now - group.instances[instance_id].launched_at >= self.world.policy.join_timeout.total_seconds():
                self._join_alarm_ends_at = now + _JOIN_ALARM_S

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
    """An event, and the moments at which it is tried.

    Attributes:
        blocks_successor: Whether the status shows that no new cluster could start.
        harms_new_instances: Whether a launch or a join may fail after the event.
    """

    happen: Callable[[EventHarness], None]
    moments: Moment = Moment.LONG_BEFORE | Moment.JUST_BEFORE | Moment.DURING
    blocks_successor: bool = False
    harms_new_instances: bool = True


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
    cluster.repairs["AWS could not launch an instance: .*vCPU"] = lambda: allow_launches(cluster)
    for instance_id in sorted(world.in_service())[:2]:
        world.group.terminate(instance_id)


def allow_launches(cluster):
    del cluster.world.group.instances.launch  # the event has replaced the method


def lose_the_quorum(cluster):
    """Lose two hosts. Their replacements are healthy, but cannot join."""
    cluster.lose_instances(2)


def lose_the_quorum_in_a_brief_shortage(cluster):
    """AWS refuses the first replacements, and launches the next ones."""
    refuse_launches(cluster.world)
    lose_the_quorum(cluster)
    cluster.wait(minutes=1)
    assert cluster.status()["group"]["launch_error"]
    allow_launches(cluster)


def disable_the_volume_key(cluster):
    cluster.world.group.instances.launch = fail_on_volume_key
    cluster.repairs["AWS could not launch an instance: .*InvalidKMSKey"] = lambda: allow_launches(cluster)


def deregister_the_image(cluster):
    instances = cluster.world.group.instances

    def refuse(*_arguments):
        raise ApiError("InvalidAMIID.NotFound", f"The image id '[{instances.image_id}]' does not exist")

    def deploy_another_image():
        cluster.lost_image = None
        allow_launches(cluster)

    instances.launch = refuse
    cluster.lost_image = instances.image_id
    cluster.repairs["Deploy another image|AWS could not launch an instance: The image"] = deploy_another_image


def delete_the_agent(cluster):
    """Empty the bucket from which new hosts download the agent. They then never start etcd."""
    world = cluster.world
    boot = world.boot
    hosts_with_agent = set(world.group.instances)

    def boot_if_installed(instance_id, record):
        if instance_id in hosts_with_agent:
            boot(instance_id, record)

    def deploy_again():
        world.boot = boot

    world.boot = boot_if_installed
    cluster.repairs["explain JoinTimeout"] = deploy_again


def lose_the_quorum_after_a_failed_join(cluster):
    """Lose a host whose replacement cannot start, and then a second host."""
    delete_the_agent(cluster)
    cluster.lose_instances(1)
    cluster.wait(minutes=25)
    cluster.lose_instances(1)


def protect_a_member(cluster):
    cluster.world.group.protect(cluster.world.followers()[0])


def put_a_member_on_standby(cluster):
    instance_id = cluster.world.followers()[0]
    cluster.world.group.enter_standby(instance_id, is_replaced=True)
    cluster.world.group.advance()
    cluster.set_aside.add(instance_id)


def detach_a_member(cluster):
    world = cluster.world
    instance_id = world.followers()[0]

    def follow_the_runbook():
        remove_member(world, instance_id)
        world.group.lose(instance_id)

    detach(world.group, instance_id)
    cluster.set_aside.add(instance_id)
    cluster.repairs["an-instance-was-detached"] = follow_the_runbook


def add_a_voter_by_hand(cluster):
    world = cluster.world
    name = add_voter_by_hand(world)

    def follow_the_runbook():
        if world.write():
            remove_member(world, name)
        else:
            world.etcd.stop(name)
            delete_parameters(cluster, "record")

    cluster.set_aside.add(name)
    cluster.repairs["a-member-was-added-by-hand|an-instance-was-detached"] = follow_the_runbook


def add_a_warm_pool(cluster):
    cluster.world.group.api.put_warm_pool(AutoScalingGroupName="etcd", MinSize=1, MaxGroupPreparedCapacity=4)


_BEFORE = Moment.LONG_BEFORE | Moment.JUST_BEFORE

CONSOLE_ACTIONS = {
    "protected": protect_a_member,
    "standby": put_a_member_on_standby,
    "detached": detach_a_member,
    "added_by_hand": add_a_voter_by_hand,
    "warm_pool": add_a_warm_pool,
}
"""Each of these leaves something that scaling in to zero does not terminate."""

EVENTS = {
    "stopped_member": OutsideEvent(stop_a_member),
    "outage": OutsideEvent(lose_the_quorum, Moment.LONG_BEFORE, harms_new_instances=False),
    "brief_shortage": OutsideEvent(lose_the_quorum_in_a_brief_shortage, Moment.LONG_BEFORE, harms_new_instances=False),
    "outage_after_failed_join": OutsideEvent(lose_the_quorum_after_a_failed_join, Moment.LONG_BEFORE),
    "night": OutsideEvent(stop_everything_for_a_night),
    "stopped_launch": OutsideEvent(stop_the_next_launch, Moment.JUST_BEFORE),
    "stopped_joiner": OutsideEvent(stop_the_next_joining_instance, Moment.JUST_BEFORE),
    "stopped_replacement": OutsideEvent(after_a_lost_host(stop_the_next_launch), _BEFORE),
    "stopped_learner": OutsideEvent(after_a_lost_host(stop_the_next_joining_instance), _BEFORE),
    "launch_suspended": OutsideEvent(suspend_launches, Moment.JUST_BEFORE | Moment.DURING),
    "sizes_zero": OutsideEvent(set_all_sizes_to_zero, harms_new_instances=False),
    "held_voter": OutsideEvent(hold_a_voter, _BEFORE),
    "key_disabled": OutsideEvent(after_a_lost_host(disable_the_volume_key), Moment.LONG_BEFORE, blocks_successor=True),
    "image_deregistered": OutsideEvent(deregister_the_image, Moment.JUST_BEFORE, blocks_successor=True),
    "agent_deleted": OutsideEvent(after_a_lost_host(delete_the_agent), Moment.LONG_BEFORE, blocks_successor=True),
    **{name: OutsideEvent(action, _BEFORE, harms_new_instances=False) for name, action in CONSOLE_ACTIONS.items()},
    "versioning_suspended": OutsideEvent(
        lambda cluster: cluster.set_versioning("Suspended"),
        Moment.DEPLOYMENT | Moment.JUST_BEFORE | Moment.DURING,
        harms_new_instances=False,
    ),
    "never_versioned": OutsideEvent(
        lambda cluster: cluster.set_versioning(None), Moment.DEPLOYMENT, harms_new_instances=False
    ),
}

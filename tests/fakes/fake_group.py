"""An Auto Scaling group in memory: the shipped adapter calls the lab's model of Auto Scaling directly.

AWS acts only in ``advance()``, so the test decides when that happens.

    group = FakeGroup(clock, desired=3)
    group.advance()  # three instances in Pending:Wait at 10.0.0.4, .5, .6
    first, *_ = group.held(Transition.LAUNCHING)
    group.complete(first, Transition.LAUNCHING, Result.CONTINUE)
    group.lose(first)
    group.advance()  # first in Terminating:Wait, a fourth one in Pending:Wait
"""

from collections.abc import Collection
from dataclasses import replace

from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup
from etcd_aws_cluster.core.facts.model import Group, InstanceId, LifecycleAction, Result, Transition
from lab.local_aws.autoscaling.model import Group as ModelGroup
from lab.local_aws.autoscaling.model import State
from lab.local_aws.autoscaling.ports import Pace

from .failures import Failures
from .fake_clock import FakeClock
from .fake_ec2 import SUBNETS, TEMPLATE, AutoScalingClient, FakeEc2, RecordingOutbox, auto_scaling

HOOKS = {Transition.LAUNCHING: "etcd-launch", Transition.TERMINATING: "etcd-terminate"}
_TRANSIENT_STATES = {State.PENDING, State.PENDING_PROCEED, State.TERMINATING}


class FakeGroup(AutoScalingInstanceGroup):
    """The port ``InstanceGroup``.

    ``fail_next`` takes the name of a method of the port, and makes its next call fail. ``calls`` counts the calls.

    Attributes:
        api: boto3's client for Auto Scaling, with which a test can act as an operator.
        instances: All instances, including terminated ones.
        pace: How long AWS takes for each step. By default, it takes no time.
        completed: The completions that found an active lifecycle action, in order.
    """

    def __init__(self, clock: FakeClock, *, desired: int = 0, name: str = "etcd") -> None:
        self._clock = clock
        self.name = name
        self.instances = FakeEc2(clock)
        self.pace = Pace(0, 0, 0)
        self._aws = auto_scaling(clock, self.instances, RecordingOutbox(), self.pace)
        self.api = AutoScalingClient(self._aws)
        super().__init__(autoscaling=self.api, ec2=self.instances, name=name, hook_names=HOOKS)  # type: ignore[arg-type]
        self.api.create_auto_scaling_group(
            AutoScalingGroupName=name,
            MinSize=0,
            MaxSize=99,
            DesiredCapacity=desired,
            LaunchTemplate=TEMPLATE,
            VPCZoneIdentifier=SUBNETS,
            LifecycleHookSpecificationList=[
                {"LifecycleHookName": hook, "LifecycleTransition": transition.value, "HeartbeatTimeout": 1800}
                for transition, hook in HOOKS.items()
            ],
        )
        self.retains_abandoned = True

        self.completed: list[tuple[InstanceId, Transition, Result]] = []
        self._frozen: Group | None = None
        self._failures = Failures()
        self.fail_next = self._failures.fail_next
        self.calls = self._failures.calls

    def reset_age(self) -> None:
        """Let the group have been created now, for a test that has moved the clock to its own date."""
        self._group.created_at = self._clock.now()

    @property
    def desired(self) -> int:
        """The desired capacity. Setting it lowers a minimum that is in the way, as a scheduled action does."""
        return self._group.desired

    @desired.setter
    def desired(self, desired: int) -> None:
        minimum = min(self._group.min_size, desired)
        self.api.update_auto_scaling_group(AutoScalingGroupName=self.name, MinSize=minimum, DesiredCapacity=desired)

    @property
    def retains_abandoned(self) -> bool:
        """Whether the group's lifecycle policy retains an instance whose termination hook was abandoned."""
        return self._group.retains

    @retains_abandoned.setter
    def retains_abandoned(self, retains: bool) -> None:
        action = "retain" if retains else "terminate"
        policy = {"RetentionTriggers": {"TerminateHookAbandon": action}}
        self.api.update_auto_scaling_group(AutoScalingGroupName=self.name, InstanceLifecyclePolicy=policy)

    # Actions of operators and of AWS

    def launch(self, *, private_ip: str | None = None) -> InstanceId:
        """Launch an instance beyond the desired capacity, as an instance refresh does."""
        self.instances.next_ip = private_ip
        subnet, *_ = self.instances.subnets(self._group.subnets)
        template = self.instances.template(TEMPLATE)
        instance = self._aws.lifecycle.launch(self._group, subnet, template, self._clock.now(), cause="a refresh")
        self._settle()
        return InstanceId(instance.instance_id)

    def terminate(self, instance_id: InstanceId) -> None:
        """Terminate an instance through the group, so that it waits in the termination hook."""
        with self._failures.during("terminate"):
            super().terminate(instance_id)
            self._settle()

    def enter_standby(self, instance_id: InstanceId, *, is_replaced: bool = False) -> None:
        """Put an instance on standby. Unless the group is to replace it, the desired capacity decreases by one."""
        self.api.enter_standby(
            AutoScalingGroupName=self.name, InstanceIds=[instance_id], ShouldDecrementDesiredCapacity=not is_replaced
        )

    def exit_standby(self, instance_id: InstanceId) -> None:
        """Put an instance back into service. The desired capacity increases by one."""
        self.api.exit_standby(AutoScalingGroupName=self.name, InstanceIds=[instance_id])

    def set_launch_template(self, instance_id: InstanceId, template: str) -> None:
        """Let an instance report that it was launched with another launch template, such as ``lt-0:1``."""
        template_id, _, version = template.partition(":")
        (instance,) = (instance for instance in self._group.instances if instance.instance_id == instance_id)
        instance.launch_template = {"LaunchTemplateId": template_id, "Version": version}

    def protect(self, instance_id: InstanceId) -> None:
        """Protect an instance from scale-in."""
        self.api.set_instance_protection(
            AutoScalingGroupName=self.name, InstanceIds=[instance_id], ProtectedFromScaleIn=True
        )

    def suspend_launches(self) -> None:
        """Suspend the process Launch. The group still terminates instances."""
        self.api.suspend_processes(AutoScalingGroupName=self.name, ScalingProcesses=["Launch"])

    def launch_before_terminating(self) -> None:
        """Let the group terminate an unhealthy instance only when its replacement is in service."""
        policy = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 110}
        self.api.update_auto_scaling_group(AutoScalingGroupName=self.name, InstanceMaintenancePolicy=policy)

    def lose(self, instance_id: InstanceId) -> None:
        """Let an instance's host die. The group notices that at the next ``advance()``."""
        self.instances[instance_id].state = "terminated"

    def advance(self) -> None:
        """Let AWS do everything that is due: terminations, timeouts, replacements and scaling."""
        for _ in range(3):  # one tick to notice, one to act, and one to enter the hook
            self._aws.tick()

    def freeze(self) -> None:
        """Let ``read`` return the current state until ``thaw()``, because AWS's responses can be stale."""
        self._frozen = super().read(())

    def thaw(self) -> None:
        """Let ``read`` return the actual state again."""
        self._frozen = None

    def held(self, transition: Transition) -> list[InstanceId]:
        """Return the instances that wait in the hook of this transition."""
        hook = HOOKS[transition]
        return [InstanceId(instance.instance_id) for instance in self._group.instances if hook in instance.actions]

    def in_service(self) -> list[InstanceId]:
        """Return the instances that are InService."""
        instances = self._group.instances
        return [InstanceId(instance.instance_id) for instance in instances if instance.state is State.IN_SERVICE]

    def images(self) -> set[str]:
        """Return the images that the group's instances run."""
        return {instance.image_id for instance in self._group.instances}

    @property
    def is_steady(self) -> bool:
        """Whether the group has its desired instances and no others, spread evenly over the zones, and no refresh."""
        group = self._group
        per_zone = [sum(instance.zone == zone for instance in group.instances) for zone in group.zones]
        is_balanced = max(per_zone) - min(per_zone) <= 1
        return is_balanced and not group.refresh and len(group.instances) == group.desired

    # The port

    def read(self, also: Collection[InstanceId]) -> Group:
        """Return the group as it is, or as it was when frozen."""
        with self._failures.during("read"):
            actual = super().read(also)
            if self._frozen is None:
                return actual

            elsewhere = {
                instance_id: actual.ec2_state(instance_id)
                for instance_id in also
                if self._frozen.find(instance_id) is None
            }
            return replace(self._frozen, elsewhere=elsewhere)

    def complete(
        self, instance_id: InstanceId, transition: Transition, result: Result, *, has_failed_to_join: bool = False
    ) -> None:
        """Complete a lifecycle action. Without an active action, nothing happens."""
        with self._failures.during("complete"):
            if instance_id in self.held(transition):
                self.completed.append((instance_id, transition, result))
            super().complete(instance_id, transition, result, has_failed_to_join=has_failed_to_join)
            self._settle()

    def lifecycle_actions(self) -> list[LifecycleAction]:
        """Return every lifecycle action that may be waiting."""
        with self._failures.during("lifecycle_actions"):
            return super().lifecycle_actions()

    def heartbeat(self, instance_id: InstanceId, transition: Transition) -> None:
        """Restart a lifecycle action's timeout. Without an active action, nothing happens."""
        with self._failures.during("heartbeat"):
            super().heartbeat(instance_id, transition)

    def mark_unhealthy(self, instance_id: InstanceId) -> None:
        """Mark an instance as unhealthy. The group replaces it at the next ``advance()``."""
        with self._failures.during("mark_unhealthy"):
            super().mark_unhealthy(instance_id)

    def passes_status_checks(self, instance_id: InstanceId) -> bool:
        """Return whether the instance's host is up."""
        with self._failures.during("passes_status_checks"):
            return super().passes_status_checks(instance_id)

    def has_failed_host(self, instance_id: InstanceId) -> bool:
        """Return whether the instance fails the system status check."""
        with self._failures.during("has_failed_host"):
            return super().has_failed_host(instance_id)

    @property
    def _group(self) -> ModelGroup:
        return self._aws.groups[self.name]

    def _settle(self) -> None:
        """Move instances through the states that take no time."""
        for instance in list(self._group.instances):
            while instance.state in _TRANSIENT_STATES:
                state = instance.state
                self._aws.lifecycle.step(self._group, instance, self._clock.now())
                if instance.state is state:  # ``pace`` gives this state a duration
                    break

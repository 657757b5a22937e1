"""An instance's states: https://docs.aws.amazon.com/autoscaling/ec2/userguide/ec2-auto-scaling-lifecycle.html ."""

from typing import TYPE_CHECKING, Final

from . import events
from .activities import ABANDONED
from .model import LAUNCHING, POOL_STATES, RETAINED, TERMINATING, Action, Group, Instance, State

if TYPE_CHECKING:
    from collections.abc import Callable

    from .ports import Fleet, Outbox, Pace, Subnet

_GONE: Final = frozenset({"shutting-down", "terminated"})


class Lifecycle:
    """Moves instances from state to state, and reports each change.

    Args:
        fleet: EC2.
        outbox: takes events and the log of transitions.
        pace: how long launching, terminating and health checks take.
        new_id: makes unique ids.
    """

    def __init__(self, *, fleet: Fleet, outbox: Outbox, pace: Pace, new_id: Callable[[], str]) -> None:
        self._fleet = fleet
        self._outbox = outbox
        self._pace = pace
        self._new_id = new_id

    # -- beginnings ---------------------------------------------------------------------------------------------------

    def launch(
        self, group: Group, subnet: Subnet, template: dict[str, str], now: float, *, cause: str, pool: bool = False
    ) -> Instance:
        """Launch an instance into the group, or into its warm pool.

        Raises:
            ApiError: EC2 refuses the launch.
        """
        made = self._fleet.launch(group, subnet, template)
        instance = Instance(
            instance_id=made.instance_id,
            zone=subnet.zone,
            subnet_id=subnet.subnet_id,
            image_id=made.image_id,
            instance_type=made.instance_type,
            launch_template=made.launch_template,
            launched_at=now,
            state=State.PENDING,
            since=now,
            protected=bool(group.settings.get("NewInstancesProtectedFromScaleIn")),
        )
        group.instances.append(instance)
        group.launches.begin(instance.instance_id, now)
        self._enter(group, instance, State.WARMED_PENDING if pool else State.PENDING, now, cause, first=True)
        return instance

    def wake(self, group: Group, instance: Instance, now: float, cause: str) -> None:
        """Take an instance out of the warm pool into the group."""
        if self._fleet.state(instance.instance_id) != "running":
            self._fleet.set_state(instance.instance_id, "pending")
        self._enter(group, instance, State.PENDING, now, cause)

    def terminate(self, group: Group, instance: Instance, now: float, cause: str, *, hooks: bool = True) -> None:
        """Begin to terminate an instance; one that is terminating already is left alone, unless it was retained.

        The hooks run for a retained instance once more:
        https://docs.aws.amazon.com/autoscaling/ec2/userguide/manage-retained-instances.html
        """
        if instance.state.terminating and instance.state not in RETAINED and hooks:
            return
        group.launches.finish(instance.instance_id, "Cancelled")
        instance.actions.clear()
        instance.runs_hooks, instance.is_retained = hooks, False
        warmed = instance.state.in_warm_pool
        if instance.runs_hooks:
            self._enter(group, instance, State.WARMED_TERMINATING if warmed else State.TERMINATING, now, cause)
        else:
            self._shut_down(group, instance, now, cause)

    def enter_standby(self, group: Group, instance: Instance, now: float) -> None:
        """Take an instance in service into Standby; no hook runs."""
        self._enter(group, instance, State.ENTERING_STANDBY, now, "moved to standby in response to a user request")

    def exit_standby(self, group: Group, instance: Instance, now: float) -> None:
        """Bring an instance back from Standby; no hook runs."""
        instance.runs_hooks = False
        self._enter(group, instance, State.PENDING, now, "moved out of standby in response to a user request")

    def detach(self, group: Group, instance: Instance, now: float) -> None:
        """Have the group forget an instance, which runs on; no hook runs."""
        self._enter(group, instance, State.DETACHING, now, "detached in response to a user request")

    def replace_root_volume(self, group: Group, instance: Instance, now: float) -> None:
        """Give an instance a new root volume: it leaves and joins through all hooks, and keeps its id and address.

        https://docs.aws.amazon.com/autoscaling/ec2/userguide/replace-root-volume.html
        """
        self._enter(group, instance, State.REPLACING_ROOT_VOLUME, now, "instance refresh: a new root volume")

    # -- time passes --------------------------------------------------------------------------------------------------

    def step(self, group: Group, instance: Instance, now: float) -> None:  # noqa: C901, PLR0912  # one case a state
        """Do what is due for the instance now."""
        match instance.state:
            case State.PENDING | State.WARMED_PENDING:
                self._launching(group, instance, now)
            case state if state.waiting:
                self._expire(group, instance, now)
            case State.PENDING_PROCEED | State.WARMED_PENDING_PROCEED:
                self._launched(group, instance, now)
            case State.IN_SERVICE if "HealthCheck" not in group.suspended:
                self._check_health(instance, now)
            case State.ENTERING_STANDBY:
                self._enter(group, instance, State.STANDBY, now)
            case State.DETACHING:
                self._enter(group, instance, State.DETACHED, now)
                group.instances.remove(instance)
            case State.REPLACING_ROOT_VOLUME:
                if not self._wait(group, instance, TERMINATING, now):
                    self._enter(group, instance, State.REPLACING_ROOT_VOLUME_PROCEED, now)
            case State.REPLACING_ROOT_VOLUME_PROCEED:
                self._fleet.replace_root_volume(instance.instance_id)
                self._enter(group, instance, State.ROOT_VOLUME_REPLACED, now)
            case State.ROOT_VOLUME_REPLACED:
                self._enter(group, instance, State.PENDING, now)
            case State.TERMINATING_PROCEED | State.WARMED_TERMINATING_PROCEED if instance.is_retained:
                self._enter(group, instance, instance.state.sibling("Retained"), now)
            case State.TERMINATING | State.WARMED_TERMINATING:
                if not self._wait(group, instance, TERMINATING, now):
                    self._shut_down(group, instance, now)
            case State.TERMINATING_PROCEED | State.WARMED_TERMINATING_PROCEED:
                if now - instance.since >= self._pace.terminate_s + self._pace.delay_s(instance):
                    self._remove(group, instance, now)
            case _:
                pass

    def finish(self, group: Group, instance: Instance, action: Action, result: str, now: float) -> None:
        """End a lifecycle action with CONTINUE or ABANDON.

        ABANDON of a launch terminates the instance, and its termination hooks run. Any other ABANDON skips the
        remaining hooks. The group's lifecycle policy can then retain a terminating instance.
        """
        del instance.actions[action.hook.name]
        if result == "CONTINUE" and instance.actions:
            return
        instance.actions.clear()
        if result == "ABANDON" and action.hook.transition == LAUNCHING:
            group.launches.finish(instance.instance_id, "Cancelled", ABANDONED.format(action.token))
            self.terminate(group, instance, now, f"lifecycle hook {action.hook.name} was abandoned")
        elif not instance.state.terminating:
            self._enter(group, instance, instance.state.sibling("Proceed"), now)
        elif result == "ABANDON" and group.retains and self._fleet.state(instance.instance_id) not in _GONE:
            instance.is_retained = True
            self._enter(group, instance, instance.state.sibling("Proceed"), now, "termination hook was abandoned")
        else:
            self._shut_down(group, instance, now)

    # -- inside -------------------------------------------------------------------------------------------------------

    def _launching(self, group: Group, instance: Instance, now: float) -> None:
        if self._fleet.state(instance.instance_id) in _GONE:
            self.terminate(group, instance, now, "EC2 terminated the instance while it was launching")
            return
        if now - instance.since < self._pace.launch_s + self._pace.delay_s(instance):
            return
        self._fleet.set_state(instance.instance_id, "running")
        if not (instance.runs_hooks and self._wait(group, instance, LAUNCHING, now)):
            self._launched(group, instance, now)

    def _launched(self, group: Group, instance: Instance, now: float) -> None:
        group.launches.finish(instance.instance_id, "Successful")
        instance.runs_hooks = True
        if not instance.state.in_warm_pool:
            instance.in_service_since = now
            instance.unhealthy_since = None
            self._enter(group, instance, State.IN_SERVICE, now)
        else:
            pool_state = group.warm_pool.pool_state if group.warm_pool else "Stopped"
            if pool_state != "Running":
                self._fleet.set_state(instance.instance_id, "stopped")
            self._enter(group, instance, POOL_STATES[pool_state], now)

    def _wait(self, group: Group, instance: Instance, transition: str, now: float) -> bool:
        """Enter the wait state of the transition's hooks; False where the group has none."""
        hooks = group.hooks_for(transition) if instance.runs_hooks else []
        if not hooks:
            return False
        self._enter(group, instance, instance.state.sibling("Wait"), now)
        group.launches.hold(instance.instance_id)
        for hook in hooks:
            action = Action(
                token=self._new_id(),
                hook=hook,
                deadline=now + hook.heartbeat_timeout_s,
                limit=now + hook.global_timeout_s,
            )
            instance.actions[hook.name] = action
            self._outbox.event(events.lifecycle_event(group, instance, action))
        return True

    def _expire(self, group: Group, instance: Instance, now: float) -> None:
        for action in list(instance.actions.values()):
            if instance.actions.get(action.hook.name) is action and now >= action.deadline:
                self._log_transition(group, instance, "timeout", action.hook.name)
                self.finish(group, instance, action, action.hook.default_result, now)

    def _check_health(self, instance: Instance, now: float) -> None:
        """EC2's own check: not running, or a failed status check."""
        bad = self._fleet.state(instance.instance_id) != "running" or self._fleet.impaired(instance.instance_id)
        if not bad:
            instance.unhealthy_since = None
            return
        if instance.unhealthy_since is None:
            instance.unhealthy_since = now
        if now - instance.unhealthy_since >= self._pace.health_check_s:
            instance.health = "Unhealthy"

    def _shut_down(self, group: Group, instance: Instance, now: float, cause: str = "") -> None:
        self._fleet.set_state(instance.instance_id, "shutting-down")
        warmed = instance.state.in_warm_pool
        to = State.WARMED_TERMINATING_PROCEED if warmed else State.TERMINATING_PROCEED
        self._enter(group, instance, to, now, cause)

    def _remove(self, group: Group, instance: Instance, now: float) -> None:
        self._fleet.set_state(instance.instance_id, "terminated")
        self._enter(group, instance, State.TERMINATED, now)
        group.instances.remove(instance)

    def _enter(
        self, group: Group, instance: Instance, state: State, now: float, cause: str = "", *, first: bool = False
    ) -> None:
        before = None if first else instance.state.value
        instance.state, instance.since, instance.cause = state, now, cause or instance.cause
        self._log_transition(group, instance, "lifecycle", state.value, before)

    def _log_transition(self, group: Group, instance: Instance, kind: str, to: str, before: str | None = None) -> None:
        what = {"kind": kind, "group": group.name, "instance": instance.instance_id}
        self._outbox.transition({**what, "from": before, "to": to, "cause": instance.cause})

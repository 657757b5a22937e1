"""Applies a schedule's faults to a lab, and undoes them."""

import contextlib
import signal
import time
from typing import TYPE_CHECKING, Final

from lab.paths import LabError
from lab.torture.faults import Applied, Fault, Kind
from lab.torture.operator import ERRORS, OPERATED

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from lab import Lab
    from lab.torture.operator import Operator
    from lab.torture.roster import Roster

_POLL_S: Final = 0.1
_ALL: Final = 10**9
_LATE_S: Final = 60.0  # half of the faults that double events also delay them, at most until all faults are undone
_HOOK_S: Final = 300
_SHORT_HOOK_S: Final = 70  # a run sends its heartbeats at its end, and on a busy machine it may last 60 s


class Injector:
    """Applies the faults of one schedule.

    Args:
        lab: the lab.
        roster: its instances.
        operator: carries out the events that take several steps.
    """

    def __init__(self, lab: Lab, roster: Roster, operator: Operator) -> None:
        self._operator = operator
        self._lab = lab
        self._roster = roster
        self._zones: list[str] = sorted(lab.group()["AvailabilityZones"])
        self._undo: list[tuple[float, Callable[[], None]]] = []
        self._cuts: dict[int, Callable[[], set[tuple[str, str]]]] = {}
        self._cut_now: set[tuple[str, str]] = set()
        self._lost_links: set[int] = set()
        self.done: list[Applied] = []

    def run(self, faults: Iterable[Fault], *, began: float, lasts_s: float) -> None:
        """Apply and undo each fault at its time.

        Args:
            faults: in order of their time.
            began: when the fault phase began (monotonic seconds).
            lasts_s: how long it lasts at least.
        """
        waiting = list(faults)
        while waiting or self._undo or time.monotonic() < began + lasts_s:
            now = time.monotonic() - began
            for when, undo in [each for each in self._undo if each[0] <= now]:
                self._undo.remove((when, undo))
                with contextlib.suppress(*ERRORS):  # its target may be gone
                    undo()
            while waiting and waiting[0].at_s <= now:
                self.apply(waiting.pop(0), now)
            self._cut()
            time.sleep(_POLL_S)

    def apply(self, fault: Fault, now_s: float) -> None:
        """Apply one fault, and record it if that is impossible."""
        applied = Applied(fault, time.monotonic())
        self.done.append(applied)
        try:
            targets = self._targets(fault)
            undo = self._do(fault, targets, applied)
        except ERRORS as error:
            applied.problem = str(error) or type(error).__name__
            return
        if undo and fault.lasts_s:
            self._undo.append((now_s + fault.lasts_s, undo))

    def undo_all(self, *, keep_lost_links: bool = False) -> None:
        """Undo all faults that are still active.

        Args:
            keep_lost_links: do not undo LINK_LOST. The cluster must heal without these links.

        Raises:
            LabError: something could not be undone.
        """
        self._undo.clear()
        self._cuts = {key: cut for key, cut in self._cuts.items() if keep_lost_links and key in self._lost_links}
        self._cut()
        self._lab.control.tell("/faults/clear")
        self._lab.control.tell("/events")
        self._lab.control.tell("/boot")
        self._lab.boot_foreign(0)
        self._lab.refuse_launches([])
        if self._lab.can_step_clock:
            self._lab.step_clock(0)
        full = {target for each in self.done if each.fault.kind is Kind.DISK_FULL for target in each.targets}
        for each in self._roster.all():
            with contextlib.suppress(*ERRORS):
                self._lab.signal_etcd(each, signal.SIGCONT)
            if each in full:
                with contextlib.suppress(*ERRORS):
                    self._lab.free_disk(each)

    # -- inside -------------------------------------------------------------------------------------------------------

    def _targets(self, fault: Fault) -> list[str]:
        present = self._roster.present()
        missing = [rank for rank in fault.ranks if rank >= len(present)]
        if missing:
            raise LabError(f"no instance #{missing[0]}: there are {len(present)}")
        return [present[rank] for rank in fault.ranks]

    def _do(self, fault: Fault, targets: list[str], applied: Applied) -> Callable[[], None] | None:  # noqa: C901, PLR0911, PLR0912  # one case a kind
        lab, tell = self._lab, self._lab.control.tell
        applied.targets = targets
        match fault.kind:
            case kind if kind in OPERATED:
                self._operator.start(applied)
            case Kind.ZONE_UNREACHABLE | Kind.ZONE_LOST:
                return self._begin_zone_outage(applied)
            case Kind.ETCD_KILLED | Kind.TWO_ETCDS_KILLED:
                self._signal(targets, signal.SIGKILL)
            case Kind.ETCD_FROZEN | Kind.TWO_ETCDS_FROZEN:
                self._signal(targets, signal.SIGSTOP)
                return lambda: self._signal(targets, signal.SIGCONT)
            case Kind.MEMBER_ISOLATED | Kind.NETWORK_SPLIT:
                return self._add_cut(lambda: self._around(targets))
            case Kind.LINK_CUT:
                return self._add_cut(lambda: {(targets[0], targets[1])})
            case Kind.LINK_LOST:
                self._lost_links.add(len(self.done))
                self._add_cut(lambda: {(targets[0], targets[1]), (targets[1], targets[0])})
            case Kind.SLOW_AT_CHECKS:
                lab.stop_etcd_at_checks(targets[0], seconds=fault.seconds, count=fault.count)
            case Kind.DISK_FULL:
                lab.fill_disk(targets[0])
                return lambda: lab.free_disk(targets[0])
            case Kind.HOST_LOST | Kind.TWO_HOSTS_LOST | Kind.MAJORITY_LOST:
                for each in targets:
                    self._roster.lost(each)
                    lab.kill(each, ec2=fault.what)
            case Kind.HOST_NEVER_STARTS:
                lab.boot_never(fault.count)
            case Kind.HOST_IS_FOREIGN:
                lab.boot_foreign(fault.count)
            case Kind.CONTROLLER_KILLED:
                if not lab.kill_function(after_calls=fault.count, after_effect=fault.after) and not fault.count:
                    applied.problem = "no run was under way"
            case Kind.WRITES_REFUSED:
                self._set_hooks(_SHORT_HOOK_S)
                tell("/faults", action=fault.what, count=_ALL, code="AccessDeniedException")
                return lambda: self._allow_writes(fault.what)
            case Kind.AWS_REFUSES | Kind.AWS_DELAYS | Kind.AWS_REPLY_LOST:
                tell("/faults", **_aws_fault(fault))
            case Kind.EVENTS_LOST:
                tell("/events", drop=fault.count)
            case Kind.EVENTS_DOUBLED:
                tell("/events", duplicate=fault.count, delay_s=_LATE_S if fault.count % 2 else 0)
            case Kind.CLOCK_STEPPED:
                lab.step_clock(fault.seconds)
                return lambda: lab.step_clock(0)
            case Kind.REFRESHED:
                lab.refresh()
            case Kind.ROOT_VOLUMES_REPLACED:
                lab.autoscaling.start_instance_refresh(
                    AutoScalingGroupName=lab.state.cluster, Strategy="ReplaceRootVolume"
                )
            case Kind.TERMINATED:
                lab.autoscaling.terminate_instance_in_auto_scaling_group(
                    InstanceId=targets[0], ShouldDecrementDesiredCapacity=False
                )
        return None

    def _begin_zone_outage(self, applied: Applied) -> Callable[[], None]:
        """Let EC2 refuse launches in a zone, and kill its hosts or make them unreachable."""
        lab, fault = self._lab, applied.fault
        zones = {each["instance_id"]: each.get("zone") for each in lab.hosts()}  # EC2 forgets terminated instances
        zone = self._zones[fault.zone - 1]
        lab.refuse_launches([zone])
        targets = applied.targets = [each for each in self._roster.present() if zones.get(each) == zone]
        if fault.kind is Kind.ZONE_LOST:
            for each in targets:
                self._roster.lost(each)
                lab.kill(each, ec2=fault.what)
            return lambda: lab.refuse_launches([])

        def signal_running(number: signal.Signals) -> None:
            for each in targets:
                with contextlib.suppress(LabError):  # its etcd has not started, or has ended
                    lab.signal_etcd(each, number)

        def end() -> None:
            heal()
            signal_running(signal.SIGCONT)
            lab.refuse_launches([])

        # Cut links stop only the peers. A frozen etcd does not answer the clients and the controller either.
        heal = self._add_cut(lambda: self._around(targets))
        signal_running(signal.SIGSTOP)
        return end

    def _signal(self, targets: list[str], number: signal.Signals) -> None:
        for each in targets:
            self._lab.signal_etcd(each, number)

    def _allow_writes(self, action: str) -> None:
        self._lab.control.tell("/faults/clear", action=action)
        self._set_hooks(_HOOK_S)

    def _set_hooks(self, timeout_s: int) -> None:
        """Set the hooks' heartbeat timeout."""
        group = {"AutoScalingGroupName": self._lab.state.cluster}
        for hook in self._lab.autoscaling.describe_lifecycle_hooks(**group)["LifecycleHooks"]:
            name = hook["LifecycleHookName"]
            self._lab.autoscaling.put_lifecycle_hook(**group, LifecycleHookName=name, HeartbeatTimeout=timeout_s)

    def _around(self, targets: list[str]) -> set[tuple[str, str]]:
        """The links between these and all others."""
        others = [each for each in self._roster.present() if each not in targets]
        return {pair for one in targets for other in others for pair in ((one, other), (other, one))}

    def _add_cut(self, pairs: Callable[[], set[tuple[str, str]]]) -> Callable[[], None]:
        key = len(self.done)
        self._cuts[key] = pairs
        self._cut(must_succeed=True)

        def heal() -> None:
            self._cuts.pop(key, None)

        return heal  # run() passes the change on to the lab

    def _cut(self, *, must_succeed: bool = False) -> None:
        """Update the lab's cut links. They change when instances launch and terminate."""
        wanted = {pair for pairs in self._cuts.values() for pair in pairs()}
        if wanted == self._cut_now:
            return
        try:
            self._lab.cut_links(wanted)
        except LabError:
            if must_succeed:
                raise
            return
        self._cut_now = wanted


def _aws_fault(fault: Fault) -> dict[str, object]:
    return {
        "action": fault.what,
        "count": fault.count,
        "code": fault.code,
        "status": 500 if fault.code == "InternalFailure" else 400,
        "after": fault.after,
        "delay_s": fault.seconds,
    }

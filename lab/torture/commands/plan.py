"""The commands of a seed. The same seed always has the same plan."""

import random
from dataclasses import dataclass, replace
from enum import StrEnum
from signal import Signals
from typing import Final

SIZE: Final = 3
SETTINGS_NAME: Final = "production settings"


class Action(StrEnum):
    """What an operator does. The first word is the command."""

    RESTORE_NEWEST = "restore newest"
    RESTORE_SNAPSHOT = "restore snapshot"
    RESTORE_TIME = "restore time"
    UNDO = "restore undo"
    STOP = "stop"
    START = "start"
    BACKUP = "backup"
    PAUSE = "pause"
    STATUS = "status"
    REFRESH = "refresh"

    @property
    def command(self) -> str:
        """The subcommand of ``etcd-aws``."""
        return self.split()[0]


RESTORE_PHASES: Final = {
    "start": "",
    "verification": "Verifying ",
    "request": "All instances are replaced",
    "wait": "Restore: waiting for the controller",
    "final snapshot": "Restore: taking the final snapshot",
    "replacement": "Restore: replacing the instances",
    "formation": "Restore: forming the new cluster",
    "setup": "Restore: formed",
}
"""The phases of ``etcd-aws restore`` in their order, each with the output that begins it."""
QUESTION: Final = "request"
"""The phase in which a restore without ``--yes`` waits for the operator's confirmation."""

_SIGNALS: Final = (Signals.SIGKILL, Signals.SIGHUP, Signals.SIGINT)
_FIRST_RESTORES: Final = (Action.RESTORE_NEWEST, Action.RESTORE_SNAPSHOT, Action.RESTORE_TIME)
_CHANGES: Final = (*_FIRST_RESTORES, Action.UNDO, Action.STOP)
_BESIDE_AN_INCIDENT: Final = (Action.STOP, Action.START, Action.BACKUP, Action.STATUS, Action.REFRESH)
_WEIGHTS: Final = dict.fromkeys(Action, 3) | {Action.STOP: 5, Action.START: 5, Action.REFRESH: 1}
_KILLED_SHARE: Final = 0.3
_FORCED_SHARE: Final = 0.4
_HOST_LOSS_SHARE: Final = 0.3
_INTERACTIVE_SHARE: Final = 0.3
_SECOND_OPERATOR_SHARE: Final = 0.4
_OVERLAP_S: Final = 5.0


@dataclass(frozen=True)
class Kill:
    """A signal that a command gets some time after it has reached a phase, or a later one."""

    signal: Signals
    after_s: float
    phase: str = "start"

    def __str__(self) -> str:
        return f"{self.signal.name} {self.after_s:.2f} s after its {self.phase}"


@dataclass(frozen=True)
class Step:
    """A command that begins some seconds into a round. A pause is followed by ``resume``.

    Attributes:
        is_interactive: Whether a restore runs without ``--yes``. The operator then agrees to everything.
        may_repeat: Whether a restore has ``--again``. Without it, repeating the last restore changes nothing.
    """

    action: Action
    at_s: float = 0.0
    is_forced: bool = False
    kill: Kill | None = None
    is_interactive: bool = False
    may_repeat: bool = False

    def __str__(self) -> str:
        text = f"{self.at_s:.1f} s: {self.action}"
        if self.is_forced:
            text += " --force"
        if self.may_repeat:
            text += " --again"
        if self.is_interactive:
            text += ", with questions"
        if self.kill:
            text += f", {self.kill}"
        return text


@dataclass(frozen=True)
class HostLoss:
    """Hosts that lose their power some seconds into a round."""

    count: int
    at_s: float

    def __str__(self) -> str:
        return f"{self.at_s:.1f} s: {self.count} of the hosts die"


class IncidentKind(StrEnum):
    """What happens beside a restore (``incidents.py``)."""

    QUORUM_REPAIR = "a lost quorum is repaired"
    DEPLOYMENT = "a new launch template is deployed"
    DENIED_LAUNCHES = "launches are denied"
    STUCK_HOSTS = "hosts stay shutting-down"


@dataclass(frozen=True)
class Incident:
    """Something that happens beside the first command of a round, which is a restore.

    Attributes:
        phase: When the quorum is repaired, the deployment begins, or AWS recovers. None is before the restore.
        stuck_hosts: How many hosts fail before the restore, and never finish shutting down.
        terminated_hosts: How many hosts EC2 terminates before the restore.
    """

    kind: IncidentKind
    phase: str | None = "replacement"
    stuck_hosts: int = 0
    terminated_hosts: int = 0

    @property
    def is_at_question(self) -> bool:
        """Whether it happens while the restore's question is open."""
        return self.phase == QUESTION

    def __str__(self) -> str:
        if self.kind in {IncidentKind.DENIED_LAUNCHES, IncidentKind.STUCK_HOSTS}:
            return f"{self.kind} ({self.stuck_hosts} stuck, {self.terminated_hosts} terminated)"
        if self.is_at_question:
            return f"{self.kind} while the question is open"
        return f"{self.kind} at the restore's {self.phase}" if self.phase else f"{self.kind} before the restore"


INCIDENTS: Final = (
    Incident(IncidentKind.STUCK_HOSTS, stuck_hosts=2),
    Incident(IncidentKind.QUORUM_REPAIR, QUESTION),
    Incident(IncidentKind.DEPLOYMENT, QUESTION),
    Incident(IncidentKind.DENIED_LAUNCHES, terminated_hosts=1),
    Incident(IncidentKind.STUCK_HOSTS, stuck_hosts=1, terminated_hosts=1),
    Incident(IncidentKind.QUORUM_REPAIR, "final snapshot"),
    Incident(IncidentKind.DEPLOYMENT, "replacement"),
    Incident(IncidentKind.DENIED_LAUNCHES),
    Incident(IncidentKind.QUORUM_REPAIR, QUESTION),
    Incident(IncidentKind.DEPLOYMENT, "final snapshot"),
    Incident(IncidentKind.STUCK_HOSTS, stuck_hosts=1),
    Incident(IncidentKind.QUORUM_REPAIR, "verification"),
    Incident(IncidentKind.DEPLOYMENT, phase=None),
)
"""The seeds take turns, so 26 seeds have each entry twice."""


@dataclass(frozen=True)
class Round:
    """Commands that overlap. The next round begins when the controller has done what they have requested."""

    steps: tuple[Step, ...]
    host_loss: HostLoss | None = None
    incident: Incident | None = None

    @property
    def may_end_service(self) -> bool:
        """Whether the cluster may be stopped or lost afterwards."""
        return self.host_loss is not None or any(step.action is Action.STOP for step in self.steps)


@dataclass(frozen=True)
class Plan:
    """A restore of the running cluster that is killed, a restore beside an incident, and random commands."""

    seed: int
    killed_restore: Step
    rounds: tuple[Round, ...]

    @classmethod
    def of(cls, seed: int) -> Plan:
        """Return a seed's plan. Phases and signals of the killed restore take turns, so 24 seeds have each pair."""
        dice = random.Random(seed)  # noqa: S311 - no secret
        phase = list(RESTORE_PHASES)[seed % len(RESTORE_PHASES)]
        kill = Kill(_SIGNALS[seed % len(_SIGNALS)], dice.uniform(0, 1.5 if phase == "start" else 0.3), phase)
        killed_restore = replace(_step(dice, dice.choice(_FIRST_RESTORES), 0.0), kill=kill, may_repeat=True)

        first = _step(dice, dice.choice(_CHANGES), dice.uniform(0, 1))
        others = [_step(dice, action, dice.uniform(0, _OVERLAP_S)) for action in _actions(dice, dice.randint(1, 3))]
        host_loss = None
        if dice.random() < _HOST_LOSS_SHARE:
            host_loss = HostLoss(dice.randint(1, SIZE), dice.uniform(0, _OVERLAP_S))

        # A command that runs alone has no excuse for a claim that turns out to be false.
        (last,) = _actions(dice, 1)
        alone = replace(_step(dice, last, 0.0), kill=None)

        overlapping = Round((first, *others), host_loss)
        rounds = [_round_with(dice, INCIDENTS[seed % len(INCIDENTS)]), overlapping]
        # The first rounds have restored a running cluster already, and another such restore would only take time.
        if alone.action.command != "restore" or overlapping.may_end_service:
            rounds.append(Round((alone,)))
        return cls(seed, killed_restore, tuple(rounds))

    def __str__(self) -> str:
        lines = [f"seed {self.seed}, {SETTINGS_NAME}", "round 1", f"  {self.killed_restore}"]
        for number, round_ in enumerate(self.rounds, start=2):
            lines.append(f"round {number}")
            lines += [f"  {event}" for event in (*round_.steps, round_.host_loss, round_.incident) if event]
        return "\n".join(lines) + "\n"


def _round_with(dice: random.Random, incident: Incident) -> Round:
    """Return a restore beside an incident. In some seeds a second operator runs a command too."""
    action = dice.choice((Action.RESTORE_NEWEST, *_FIRST_RESTORES))
    is_interactive = incident.is_at_question or dice.random() < _INTERACTIVE_SHARE
    # Without --force, the command refuses to give up the disk of a host that is not terminated yet.
    is_forced = not is_interactive and (incident.stuck_hosts > 0 or dice.random() < _FORCED_SHARE)
    steps = [Step(action, is_forced=is_forced, is_interactive=is_interactive, may_repeat=not is_interactive)]

    if dice.random() < _SECOND_OPERATOR_SHARE:
        steps.append(Step(dice.choice(_BESIDE_AN_INCIDENT), dice.uniform(0, _OVERLAP_S)))
    return Round(tuple(steps), incident=incident)


def _actions(dice: random.Random, count: int) -> list[Action]:
    return dice.choices(list(_WEIGHTS), list(_WEIGHTS.values()), k=count)


def _step(dice: random.Random, action: Action, at_s: float) -> Step:
    is_forced = action.command == "restore" and dice.random() < _FORCED_SHARE
    kill = None
    if dice.random() < _KILLED_SHARE:
        kill = Kill(dice.choice(_SIGNALS), dice.uniform(0.5, _OVERLAP_S))
    return Step(action, at_s, is_forced, kill)

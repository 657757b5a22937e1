"""Turns a seed into a schedule of faults. The same seed always gives the same schedule.

etcd keeps acknowledged writes only while a majority of the voters' disks survives. :func:`is_survivable` keeps each
schedule within that limit, except for those that lose the majority on purpose.
"""

import math
import random
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from lab.torture.faults import NEW_CLUSTER, RESTORES, ZONES, Fault, Kind, Variant
from lab.torture.incidents import Incident, incident_of

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

PHASE_S: Final = 13.0
GRACE_S: Final = 5  # etcd:unresponsive_grace_s of the lab: a voter that does not respond for longer is replaced
_SHORT_S: Final = 3.0  # well within the grace period
_TRIES: Final = 30
_MAJORITY_LOST_PART: Final = 0.05
_FROM_FORMATION_PART: Final = 0.45  # of the schedules that need no formed cluster
_CONTINUOUS_PART: Final = 0.4  # of the schedules with a restore that needs no stored changes
_SIZE_5_PART: Final = 0.33
_EARLY_PART: Final = 0.5  # of the faults of a schedule that begins with the formation
_FORMS_S: Final = 4.0
_EVENTS_UNTIL_S: Final = 7.0  # early, so that other faults begin while an event is under way

# The actions that the controller calls, and the one of the agent.
_CONTROLLER_ACTIONS: Final = (
    "autoscaling:DescribeAutoScalingGroups",
    "autoscaling:CompleteLifecycleAction",
    "autoscaling:RecordLifecycleActionHeartbeat",
    "autoscaling:SetInstanceHealth",
    "ec2:DescribeInstances",
    "ssm:GetParameters",
    "ssm:PutParameter",
)
_AGENT_ACTIONS: Final = ("ssm:GetParameter",)
_WRITES: Final = (
    "autoscaling:CompleteLifecycleAction",
    "autoscaling:RecordLifecycleActionHeartbeat",
    "autoscaling:SetInstanceHealth",
    "ssm:PutParameter",
)
_LONG_REFUSED: Final = ("autoscaling:CompleteLifecycleAction", "ssm:PutParameter")
# A schedule has at most one fault from each of these sets, because a second one would override the first.
_ONCE: Final = (
    # Snapshots, restore requests and the revisions of a new cluster are ordered by the functions' clock.
    {Kind.CLOCK_STEPPED, *NEW_CLUSTER},
    {Kind.HOST_IS_FOREIGN, *NEW_CLUSTER},  # as at the first formation
    {Kind.ZONE_UNREACHABLE, Kind.ZONE_LOST},
    {Kind.STANDBY},
    {Kind.PROTECTED},
    {Kind.PAUSED},
    {Kind.EVENTS_LOST, Kind.EVENTS_DOUBLED},
    {Kind.SCALED},
    {Kind.REFRESHED, Kind.ROOT_VOLUMES_REPLACED},
    {Kind.HOST_NEVER_STARTS, Kind.HOST_IS_FOREIGN},
    {Kind.WRITES_REFUSED},
)
_UNRESPONSIVE_MEMBERS: Final = {
    Kind.ETCD_KILLED: 1,
    Kind.TWO_ETCDS_KILLED: 2,
    Kind.ETCD_FROZEN: 1,
    Kind.TWO_ETCDS_FROZEN: 2,
    Kind.MEMBER_ISOLATED: 1,
    Kind.LINK_CUT: 1,
    Kind.NETWORK_SPLIT: 2,
    Kind.DISK_FULL: 1,
}
_LAUNCHERS: Final = (Kind.HOST_LOST, Kind.REFRESHED, Kind.TERMINATED)
_NEED_A_LAUNCH: Final = (Kind.HOST_NEVER_STARTS, Kind.HOST_IS_FOREIGN, Kind.WRITES_REFUSED)
_VICTIMS: Final = {
    **_UNRESPONSIVE_MEMBERS,
    Kind.LINK_CUT: 2,
    Kind.LINK_LOST: 2,
    Kind.SLOW_AT_CHECKS: 1,
    Kind.HOST_LOST: 1,
    Kind.TWO_HOSTS_LOST: 2,
    Kind.TERMINATED: 1,
    Kind.STANDBY: 1,
    Kind.PROTECTED: 1,
}
_LASTING: Final = (
    Kind.ETCD_FROZEN,
    Kind.TWO_ETCDS_FROZEN,
    Kind.MEMBER_ISOLATED,
    Kind.LINK_CUT,
    Kind.NETWORK_SPLIT,
)
# These add a voter before they remove one, so a zone can have more than its share of the voters.
_ADD_FIRST: Final = frozenset({Kind.REFRESHED, Kind.SCALED, Kind.TERMINATED, Kind.STANDBY, Kind.STOPPED})
_EC2_SAYS: Final = ("terminated", "impaired", "running")
_AWS_COUNTS: Final = (1, 2, 3, 6)  # botocore gives up after two failures
_SIZES: Final = 3 + 5
_REFUSED_S: Final = 80.0  # longer than the hooks' timeout during this fault
_SMALL_STEP_S: Final = 120.0  # AWS refuses signatures that are more than five minutes off
# Faults that change no membership, so that they may come before the majority is lost.
_HARMLESS: Final = (Kind.AWS_REFUSES, Kind.AWS_DELAYS, Kind.AWS_REPLY_LOST, Kind.CONTROLLER_KILLED, Kind.EVENTS_DOUBLED)
# Seeds take these events in turn, so that a short run contains all of them. Their number has no common factor with the
# other things that depend on the seed's number: every second and every fifth seed.
_IN_TURN: Final = (
    None,
    (Kind.STOPPED, ""),
    (Kind.STANDBY, ""),
    (Kind.RESTORED, Variant.SNAPSHOT),
    (Kind.ZONE_UNREACHABLE, ""),
    (Kind.CORRUPTED, Variant.DETECTED),
    (Kind.PAUSED, ""),
    (Kind.RESTORED, Variant.LATEST),
    (Kind.ZONE_LOST, ""),
    (Kind.CORRUPTED, Variant.UNDETECTED),
    (Kind.PROTECTED, ""),
    (Kind.ALL_HOSTS_LOST, ""),
    (Kind.RESTORED, Variant.REVISION),
)
# An event alone shows little. It is followed by one of these, which it holds up or is endangered by.
_FOLLOWED_BY: Final = {
    Kind.PROTECTED: (Kind.REFRESHED, Kind.SCALED, Kind.STOPPED),
    Kind.PAUSED: (Kind.HOST_LOST, Kind.TERMINATED, Kind.STOPPED),
}
_NEED_DATA: Final = frozenset({Kind.CORRUPTED, *RESTORES})  # a formed cluster with writes, so they only come in turn
_NEED_CHANGES: Final = (Variant.TIME, Variant.REVISION)
# Only five members survive the loss of two hosts. It has more weight, because is_survivable() often rejects it.
_DRAWN_AT_3: Final = tuple(kind for kind in Kind if kind not in {Kind.MAJORITY_LOST, Kind.TWO_HOSTS_LOST, *_NEED_DATA})
_DRAWN_AT_5: Final = (*_DRAWN_AT_3, *[Kind.TWO_HOSTS_LOST] * 4)


@dataclass(frozen=True, kw_only=True)
class Schedule:
    """What one seed does.

    Attributes:
        size: the desired capacity at the start.
        from_formation: whether faults begin when the instances launch. Otherwise they begin when all are in service.
        faults: sorted by time.
        retains: whether the group keeps an instance whose termination is abandoned.
        continuous_backup: whether changes are stored and verified every few seconds.
        incident: a partial failure. It comes before the faults, or after them if they begin with the formation.
    """

    seed: int
    size: int
    from_formation: bool
    faults: tuple[Fault, ...]
    retains: bool = True
    continuous_backup: bool = True
    incident: Incident | None = None

    @classmethod
    def of(cls, seed: int) -> Schedule:
        """The schedule of a seed."""
        draw = random.Random(seed)  # noqa: S311  # no secret
        size = 5 if draw.random() < _SIZE_5_PART else 3
        if draw.random() < _MAJORITY_LOST_PART:
            size = draw.choice([3, 5])
            faults = _majority_lost(draw, size)
            return cls(seed=seed, size=size, from_formation=False, faults=faults, incident=incident_of(seed))
        chosen = _event_in_turn(draw, seed, size)
        needs_data = any(fault.kind in _NEED_DATA for fault in chosen)
        from_formation = draw.random() < _FROM_FORMATION_PART and not needs_data
        kinds = _DRAWN_AT_5 if size == 5 else _DRAWN_AT_3  # noqa: PLR2004
        for _ in range(draw.randint(2, 6)):
            for _ in range(_TRIES):
                more = _draw(draw, size, kinds, from_formation=from_formation)
                if _fits(chosen, more) and is_survivable(size, [*chosen, *more], from_formation=from_formation):
                    chosen += more
                    break
        faults, retains = _in_order(chosen), draw.choice([False, True])
        return cls(
            seed=seed,
            size=size,
            from_formation=from_formation,
            faults=faults,
            retains=retains,
            continuous_backup=_stores_changes(draw, faults),
            incident=incident_of(seed),
        )

    def has(self, *kinds: Kind) -> bool:
        """Whether it contains a fault of one of these kinds."""
        return any(fault.kind in kinds for fault in self.faults)

    @property
    def loses_majority(self) -> bool:
        """Whether the majority of the disks is destroyed for good."""
        return self.has(Kind.MAJORITY_LOST)

    @property
    def uses_tls(self) -> bool:
        """Whether it runs with TLS. etcd would reject the certificates of a signer whose clock is ahead."""
        return not self.has(Kind.CLOCK_STEPPED)

    @property
    def settings(self) -> str:
        """How its cluster differs from that of ``etcd-aws init --production``, for a report."""
        features = {"TLS": self.uses_tls, "continuous backup": self.continuous_backup}
        missing = [name for name, is_enabled in features.items() if not is_enabled]
        if missing:
            return f"production settings without {' and '.join(missing)}"
        return "production settings"

    @property
    def desired(self) -> int:
        """Desired instances at its end."""
        return next((fault.count for fault in self.faults if fault.kind is Kind.SCALED), self.size)

    @property
    def ahead_s(self) -> float:
        """How far in the future the controller's timestamps can be after its clock was set back."""
        return max((fault.seconds for fault in self.faults if fault.seconds == _SMALL_STEP_S), default=0.0)

    def __str__(self) -> str:
        start = ", from its formation" if self.from_formation else ""
        policy = "" if self.retains else ", without retention"
        steps = [str(fault) for fault in self.faults]
        if self.incident and self.from_formation:
            steps.append(f"afterwards, {self.incident}")
        elif self.incident:
            steps.insert(0, f"first, {self.incident}")
        faults = "".join(f"  {step}\n" for step in steps)
        return f"seed {self.seed}: size {self.size}{start}{policy}, {self.settings}\n{faults}"


def is_survivable(size: int, faults: Sequence[Fault], *, from_formation: bool) -> bool:
    """Whether a majority of the voters' disks is sure to survive, whatever a correct controller does meanwhile.

    A destroyed host loses its disk. A voter that is unresponsive for longer than the grace period is removed before its
    replacement joins. That is safe, unless a host is destroyed while the voter is missing. So this adds up the
    destroyed hosts and the voters that can be missing by then. The sum must be a minority of the group's smallest size.

    The loss of all hosts does not count, because a restore follows it. A corrupt member counts as a destroyed host, and
    nothing may copy its data.
    """
    if _may_copy_corruption(size, faults):
        return False
    forms = from_formation or any(fault.kind in NEW_CLUSTER for fault in faults)
    destroyed = [fault for fault in faults if _destroyed(fault, size, faults, forms=forms)]
    # Two voters that cannot reach each other depend on a third one until the end.
    needs_a_third = [fault for fault in faults if fault.kind is Kind.LINK_LOST]
    if not destroyed and not needs_a_third:
        return True
    last = PHASE_S if needs_a_third else max(fault.at_s for fault in destroyed)
    smallest = min([size, *(fault.count for fault in faults if fault.kind is Kind.SCALED)])
    lost = sum(_destroyed(fault, size, faults, forms=forms) for fault in faults)
    before = [fault for fault in faults if fault.at_s <= last]
    lost += sum(_missing(fault, size, before, faults) for fault in before)
    return lost <= (smallest - 1) // 2


def _may_copy_corruption(size: int, faults: Sequence[Fault]) -> bool:
    """Whether a new member or a restore can get the data of a corrupt member before etcd has compared the members.

    A new member copies the leader's database, and an ordinary snapshot is that of one member. Size 0 does not count if
    it lasts until all instances are terminated: the controller has to find the right data for the final snapshot.
    """
    if all(fault.kind is not Kind.CORRUPTED for fault in faults):
        return False
    others = [f for f in faults if f.kind is not Kind.CORRUPTED and (f.kind is not Kind.STOPPED or f.lasts_s)]
    return any(
        fault.kind in _ADD_FIRST | RESTORES
        or _destroyed(fault, size, faults, forms=True)
        or _missing(fault, size, faults, faults)
        for fault in others
    )


def _in_zone(fault: Fault, size: int, faults: Sequence[Fault]) -> int:
    """How many voters a zone can have when its outage begins."""
    is_even = all(other.kind not in _ADD_FIRST or other.at_s > fault.at_s for other in faults)
    return math.ceil(size / ZONES) if is_even else size


def _destroyed(fault: Fault, size: int, faults: Sequence[Fault], *, forms: bool) -> int:
    """How many voters' disks a fault destroys. ``forms`` is whether a cluster may form during the faults."""
    match fault.kind:
        case Kind.HOST_LOST | Kind.TWO_HOSTS_LOST:
            return len(fault.ranks)
        case Kind.ZONE_LOST:
            return _in_zone(fault, size, faults)
        case Kind.CORRUPTED:
            return 1
        case Kind.HOST_NEVER_STARTS if forms:
            return fault.count  # an initial member that will never vote
    return 0


def _missing(fault: Fault, size: int, before: Sequence[Fault], faults: Sequence[Fault]) -> int:
    """How many voters a fault may have removed before they are replaced."""
    # A stepped clock makes every wait of the controller end at once.
    clock_steps = any(other.kind is Kind.CLOCK_STEPPED for other in faults)
    outages = {**_UNRESPONSIVE_MEMBERS, Kind.ZONE_UNREACHABLE: _in_zone(fault, size, faults)}
    if fault.kind in outages:
        # Several short outages of one voter can add up to a long one.
        alone = sum(other.kind in outages for other in before) == 1
        short = fault.kind is not Kind.DISK_FULL and fault.lasts_s <= _SHORT_S
        return 0 if short and alone and not clock_steps else outages[fault.kind]
    # Standby without a replacement lowers the desired capacity, so a leaving voter does not wait for its successor.
    if fault.kind in {Kind.LINK_LOST, Kind.ROOT_VOLUMES_REPLACED} or fault.what == Variant.NOT_REPLACED:
        return 1
    if fault.kind in {Kind.TERMINATED, Kind.STOPPED}:
        unreplaced = any(other.kind in _NEED_A_LAUNCH for other in faults)
        return 1 if clock_steps or unreplaced else 0
    return 0


def _fits(chosen: Sequence[Fault], more: Sequence[Fault]) -> bool:
    kinds = [fault.kind for fault in [*chosen, *more]]
    # The controller does not trust the data of a member that has restarted, and leaves the repair to a person.
    if Kind.CORRUPTED in kinds and {Kind.ETCD_KILLED, Kind.TWO_ETCDS_KILLED} & set(kinds):
        return False
    return all(sum(kind in once for kind in kinds) <= 1 for once in _ONCE)


def _stores_changes(draw: random.Random, faults: Sequence[Fault]) -> bool:
    """Whether continuous backup runs. It does, with two exceptions."""
    if any(fault.kind is Kind.CLOCK_STEPPED for fault in faults):
        return False  # stored changes are ordered by the function's clock
    if any(fault.kind in RESTORES and fault.what not in _NEED_CHANGES for fault in faults):
        # Without --production there are only snapshots, and a restore from them has to be tested too.
        return draw.random() < _CONTINUOUS_PART
    return True


def _in_order(faults: Sequence[Fault]) -> tuple[Fault, ...]:
    return tuple(sorted(faults, key=lambda fault: (fault.at_s, fault.kind)))


def _majority_lost(draw: random.Random, size: int) -> tuple[Fault, ...]:
    before = [fault for _ in range(draw.randint(1, 2)) for fault in _draw(draw, size, _HARMLESS, until_s=4.0)]
    before = [fault for i, fault in enumerate(before) if _fits(before[:i], [fault])]
    ranks = tuple(sorted(draw.sample(range(size), size // 2 + 1)))
    lost = Fault(kind=Kind.MAJORITY_LOST, at_s=5.0, ranks=ranks, what=draw.choice(_EC2_SAYS))
    return _in_order([*before, lost])


def _event_in_turn(draw: random.Random, seed: int, size: int) -> list[Fault]:
    """Draw the event whose turn it is, and the fault that follows it."""
    turn = _IN_TURN[seed % len(_IN_TURN)]
    if turn is None:
        return []
    (kind, variant), at_s = turn, round(draw.uniform(2.0, _EVENTS_UNTIL_S), 1)
    event, then_s = _one(draw, kind, at_s, size), round(at_s + draw.uniform(1.5, 3.0), 1)
    is_odd_round = seed // len(_IN_TURN) % 2
    if variant == Variant.REVISION and is_odd_round:
        variant = Variant.TIME
    event = replace(event, what=variant or event.what)
    if variant == Variant.UNDETECTED:  # its target is the member that backups read
        return [event, Fault(kind=Kind.STOPPED, at_s=then_s)]
    if variant == Variant.DETECTED:
        stop = [Fault(kind=Kind.STOPPED, at_s=then_s)] if is_odd_round else []
        return [replace(event, ranks=(draw.randrange(size),)), *stop]
    if kind in _FOLLOWED_BY:
        return [event, _one(draw, draw.choice(_FOLLOWED_BY[kind]), then_s, size)]
    return [event]


def _draw(
    draw: random.Random, size: int, kinds: Sequence[Kind], *, from_formation: bool = False, until_s: float = PHASE_S - 2
) -> list[Fault]:
    """Draw one fault. If it only affects a launch, add a fault that causes one."""
    kind = draw.choice([kind for kind in kinds if kind is not Kind.HOST_IS_FOREIGN or not from_formation])
    if from_formation and draw.random() < _EARLY_PART:
        at_s = 0.0 if kind is Kind.HOST_NEVER_STARTS else round(draw.uniform(0.0, _FORMS_S), 1)
    else:
        at_s = round(draw.uniform(0.1, until_s), 1)
    first = _one(draw, kind, at_s, size)
    if kind in _NEED_A_LAUNCH and at_s > 0:
        return [first, _one(draw, draw.choice(_LAUNCHERS), round(at_s + 0.2, 1), size)]
    return [first]


def _one(draw: random.Random, kind: Kind, at_s: float, size: int) -> Fault:
    victims = size // 2 if kind is Kind.NETWORK_SPLIT else _VICTIMS.get(kind, 0)
    ranks = tuple(draw.sample(range(size), victims))
    # Either well within the grace period, or well beyond it.
    lasts_s = round(draw.choice([draw.uniform(0.5, _SHORT_S), draw.uniform(GRACE_S + 2, GRACE_S + 5)]), 1)
    long_s = round(draw.uniform(GRACE_S + 2, GRACE_S + 7), 1)
    details: Mapping[Kind, Callable[[], dict[str, Any]]] = {
        **dict.fromkeys(_LASTING, lambda: {"lasts_s": lasts_s}),
        **dict.fromkeys((Kind.PROTECTED, Kind.PAUSED), lambda: {"lasts_s": long_s}),
        Kind.STOPPED: lambda: {"lasts_s": draw.choice([0.0, 0.0, round(draw.uniform(0.2, _SHORT_S), 1)])},
        Kind.STANDBY: lambda: {"lasts_s": lasts_s, "what": draw.choice([Variant.REPLACED, Variant.NOT_REPLACED])},
        Kind.ZONE_UNREACHABLE: lambda: {"zone": draw.randint(1, ZONES), "lasts_s": lasts_s},
        Kind.ZONE_LOST: lambda: {"zone": draw.randint(1, ZONES), "lasts_s": long_s, "what": draw.choice(_EC2_SAYS)},
        Kind.ALL_HOSTS_LOST: lambda: {"what": draw.choice(_EC2_SAYS)},
        Kind.DISK_FULL: lambda: {"lasts_s": draw.choice([0.0, lasts_s])},
        Kind.HOST_LOST: lambda: {"what": draw.choice(_EC2_SAYS)},
        Kind.TWO_HOSTS_LOST: lambda: {"what": draw.choice(_EC2_SAYS)},
        Kind.HOST_NEVER_STARTS: lambda: {"count": 1},
        Kind.HOST_IS_FOREIGN: lambda: {"count": 1},
        Kind.SLOW_AT_CHECKS: lambda: {"seconds": 1.5, "count": 9},
        Kind.WRITES_REFUSED: lambda: {"what": draw.choice(_LONG_REFUSED), "lasts_s": _REFUSED_S},
        Kind.CONTROLLER_KILLED: lambda: {"count": draw.randint(0, 6), "after": draw.choice([False, True])},
        Kind.AWS_REFUSES: lambda: {
            "what": draw.choice(_CONTROLLER_ACTIONS + _AGENT_ACTIONS),
            "code": draw.choice(["ThrottlingException", "InternalFailure"]),
            "count": draw.choice(_AWS_COUNTS),
        },
        Kind.AWS_DELAYS: lambda: {
            "what": draw.choice(_CONTROLLER_ACTIONS + _AGENT_ACTIONS),
            "seconds": round(draw.uniform(0.5, 7.0), 1),
            "count": draw.randint(1, 3),
        },
        Kind.AWS_REPLY_LOST: lambda: {
            "what": draw.choice(_WRITES),
            "code": "InternalFailure",
            "count": draw.choice(_AWS_COUNTS),
            "after": True,
        },
        Kind.EVENTS_LOST: lambda: {"count": draw.randint(1, 4)},
        Kind.EVENTS_DOUBLED: lambda: {"count": draw.randint(1, 4)},
        Kind.CLOCK_STEPPED: lambda: {
            "seconds": draw.choice([-3600.0, -_SMALL_STEP_S, _SMALL_STEP_S, 3600.0]),
            "lasts_s": round(draw.uniform(2.0, 10.0), 1),
        },
        Kind.SCALED: lambda: {"count": _SIZES - size},
    }
    return Fault(kind=kind, at_s=at_s, ranks=ranks, **details.get(kind, dict)())

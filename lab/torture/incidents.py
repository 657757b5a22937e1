"""The partial failures, and what the product must report and do about each. Pure."""

from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from typing import Final

SLOW_SYNC_S: Final = 0.3
"""Too fast for an election, and slow enough that a login outlasts the controller's timeout in the lab."""
GRACE_S: Final = 15
"""``etcd:unresponsive_grace_s`` during an incident. With less, a busy machine could get a healthy member replaced."""


class Failure(StrEnum):
    """What fails."""

    SLOW_DISK = "slow disk"
    HANGING_DISK = "hanging disk"
    FLAPPING = "restarts"
    PARTITION = "partition"
    CONTROLLER_CUT_OFF = "controller cut off"
    NO_CONNECTIONS = "exhausted connections"
    LOGIN_STORM = "storm of logins"
    FULL_VOLUME = "full volume"


class Target(StrEnum):
    """Which members it hits."""

    LEADER = "the leader"
    FOLLOWER = "a follower"
    ALL = "all members"
    LEADER_AND_FOLLOWER = "the leader and a follower"
    TWO_FOLLOWERS = "two followers"


class Quorum(Enum):
    """Whether clients can write, and whether the controller can know that."""

    CONFIRMED = auto()
    UNCONFIRMED = auto()
    LOST = auto()


class Remedy(Enum):
    """What the controller does. It may always move the leadership, unless all members are hit."""

    NONE = auto()
    MOVE_LEADERSHIP = auto()
    REPLACE = auto()
    MAY_REPLACE = auto()


@dataclass(frozen=True)
class Incident:
    """One partial failure.

    Attributes:
        is_visible: whether the status must name the members at fault.
    """

    failure: Failure
    target: Target
    quorum: Quorum = Quorum.CONFIRMED
    remedy: Remedy = Remedy.NONE
    is_visible: bool = True

    def __str__(self) -> str:
        return f"{self.failure}: {self.target}"


# The list's length is prime, so an incident does not always meet the same events, which the seeds also take in turn.
INCIDENTS: Final = (
    # The lab's links acknowledge packets, so etcd 3.5 and later never notice that this one is cut.
    Incident(Failure.PARTITION, Target.TWO_FOLLOWERS, is_visible=False),
    Incident(Failure.SLOW_DISK, Target.LEADER, remedy=Remedy.MOVE_LEADERSHIP),
    Incident(Failure.PARTITION, Target.LEADER_AND_FOLLOWER, remedy=Remedy.MOVE_LEADERSHIP),
    Incident(Failure.FLAPPING, Target.FOLLOWER, remedy=Remedy.REPLACE),
    Incident(Failure.HANGING_DISK, Target.ALL, Quorum.LOST),
    Incident(Failure.CONTROLLER_CUT_OFF, Target.FOLLOWER),
    Incident(Failure.NO_CONNECTIONS, Target.ALL, Quorum.UNCONFIRMED),
    # A member that keeps up with the logins is not at fault.
    Incident(Failure.LOGIN_STORM, Target.LEADER, is_visible=False),
    # A member that has crashed again and again may be replaced when the quorum is back.
    Incident(Failure.FULL_VOLUME, Target.ALL, Quorum.LOST, Remedy.MAY_REPLACE),
    Incident(Failure.SLOW_DISK, Target.ALL),
    Incident(Failure.HANGING_DISK, Target.LEADER, remedy=Remedy.REPLACE),
    Incident(Failure.CONTROLLER_CUT_OFF, Target.ALL, Quorum.UNCONFIRMED),
    Incident(Failure.SLOW_DISK, Target.FOLLOWER),
    Incident(Failure.FULL_VOLUME, Target.FOLLOWER, remedy=Remedy.REPLACE),
    Incident(Failure.NO_CONNECTIONS, Target.FOLLOWER, remedy=Remedy.MAY_REPLACE),
    Incident(Failure.HANGING_DISK, Target.FOLLOWER, remedy=Remedy.REPLACE),
    Incident(Failure.CONTROLLER_CUT_OFF, Target.LEADER),
)


def incident_of(seed: int) -> Incident:
    """The seeds take the incidents in turn."""
    return INCIDENTS[seed % len(INCIDENTS)]

"""Which habits there are, whom they strike, and the seeded random numbers that decide when."""

import random
import time
from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple, TypedDict

if TYPE_CHECKING:
    from collections.abc import Iterable

OBSERVER_SESSION: Final = "lab-observer"
"""No habit strikes a role's session of this name, or the account's root. The lab's own checks need the truth."""
MAX_READ_LAG_S: Final = 3.0


class Habit(StrEnum):
    """One bad habit."""

    LATE_READS = "late reads"
    FAILING_CALLS = "failing calls"
    SLOW_INSTANCES = "slow instances"
    STUCK_TERMINATIONS = "stuck terminations"
    INACTIVE_FUNCTIONS = "inactive functions"
    LATE_PERMISSIONS = "late permissions"


class Call(NamedTuple):
    """A call that habits may strike.

    Attributes:
        access_key: identifies the caller: a command, a host or a function.
        service: MiniStack's name of the service.
        action: IAM's name of the action, for example ``ssm:PutParameter``.
    """

    role: str
    access_key: str
    service: str
    action: str


class Strike(TypedDict):
    """What a habit has done to a role, an instance or a function. ``at`` is in epoch seconds."""

    at: float
    habit: str
    victim: str
    effect: str


class Habits:
    """The habits that are enabled.

    Attributes:
        max_failures_in_a_row: of one caller's calls of one action.
        strikes: all since the lab has started.
    """

    def __init__(self) -> None:
        self._seed = 0
        self._enabled: frozenset[Habit] = frozenset()
        self._dice: dict[tuple[str, ...], random.Random] = {}
        self.max_failures_in_a_row = 1
        self.strikes: list[Strike] = []

    def __contains__(self, habit: Habit) -> bool:
        return habit in self._enabled

    def enable(self, *, habits: Iterable[str] = (), seed: int = 0, max_failures_in_a_row: int = 1) -> None:
        """Enable exactly these habits, and start their random numbers again.

        Raises:
            ValueError: there is no such habit.
        """
        self._enabled = frozenset(map(Habit, habits))
        self._seed = seed
        self._dice = {}
        self.max_failures_in_a_row = max_failures_in_a_row

    def dice(self, habit: Habit, *subject: str) -> random.Random:
        """Return the random numbers for one subject, such as a role and an action.

        Each subject has its own, so that its n-th draw does not depend on how processes interleave.
        """
        key = (habit.value, *subject)
        if key not in self._dice:
            self._dice[key] = random.Random(f"{self._seed} {key}")  # noqa: S311 - no secret
        return self._dice[key]

    def note(self, habit: Habit, victim: str, effect: str) -> None:
        """Record a strike."""
        self.strikes.append(Strike(at=time.time(), habit=habit, victim=victim, effect=effect))

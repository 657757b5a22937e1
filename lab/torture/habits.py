"""AWS's bad habits during one seed."""

import contextlib
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from lab.control import ControlError
from lab.fault_injection import USUAL_HABITS
from lab.local_aws.habits.model import Habit

if TYPE_CHECKING:
    from collections.abc import Iterator

    from lab import Lab
    from lab.local_aws.habits.model import Strike

_MAX_FAILURES_IN_A_ROW: Final = 2
"""The functions' clients make two attempts, so some of their calls fail for good."""


class SeedHabits:
    """Enables the habits with a seed's number, and reports what they have done since.

    Attributes:
        is_wanted: if false, no habit is ever enabled.
    """

    def __init__(self, lab: Lab, seed: int, *, is_wanted: bool) -> None:
        self._lab = lab
        self._seed = seed
        self._began = time.time()
        self._has_stuck_terminations = False
        self.is_wanted = is_wanted

    def enable(self, *, stuck_terminations: bool = False) -> None:
        """Enable the usual habits, or all."""
        self._has_stuck_terminations = stuck_terminations
        if self.is_wanted:
            habits = frozenset(Habit) if stuck_terminations else USUAL_HABITS
            self._lab.enable_bad_habits(self._seed, habits, max_failures_in_a_row=_MAX_FAILURES_IN_A_ROW)

    def end_stuck_terminations(self) -> None:
        """Let stuck instances terminate, as EC2 does after some hours. The other habits stay."""
        if self._has_stuck_terminations:
            self.enable()

    def disable(self) -> None:
        """Disable all habits."""
        self._lab.disable_bad_habits()

    @contextlib.contextmanager
    def enabled(self) -> Iterator[None]:
        """Enable the usual habits inside the ``with`` block."""
        self.enable()
        try:
            yield
        finally:
            self.disable()

    def strikes(self) -> list[Strike]:
        """Return what the habits have done in this seed. It is empty if the lab has died."""
        with contextlib.suppress(ControlError):
            return [strike for strike in self._lab.control.strikes() if strike["at"] >= self._began]
        return []

    def log(self) -> str:
        """Return a line for each strike."""
        return "\n".join(map(_line, self.strikes()))


def _line(strike: Strike) -> str:
    moment = datetime.fromtimestamp(strike["at"], UTC)
    return f"{moment:%H:%M:%S.%f} {strike['habit']}: {strike['victim']}: {strike['effect']}"

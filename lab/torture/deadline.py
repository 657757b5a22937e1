"""Limits a wait by the cluster's progress, because a fixed limit that suits a busy machine would let a stall pass."""

import math
import time
from typing import TYPE_CHECKING, Final

from lab.paths import LabError

if TYPE_CHECKING:
    from collections.abc import Callable

    from lab import Lab
    from lab.torture.roster import Roster

MAX_STALL_S: Final = 240.0
MAX_WAIT_S: Final = 600.0  # on a busy machine, each of five joins in a row can take most of a minute


class Deadline:
    """Passes when no instance has changed its lifecycle state for too long.

    It also limits the whole wait, because a group that launches and abandons instances never stops changing.

    Args:
        roster: the seed's instances.
        extra_s: added to both limits.
    """

    def __init__(self, roster: Roster, extra_s: float) -> None:
        self._roster = roster
        self._extra_s = extra_s
        self._began = time.monotonic()

    def overrun(self) -> str | None:
        """Return which limit has been exceeded, such as "240 s without progress"."""
        now = time.monotonic()
        max_stall_s = MAX_STALL_S + self._extra_s
        if now - max(self._began, self._roster.changed_at) > max_stall_s:
            return f"{max_stall_s:g} s without progress"

        max_wait_s = MAX_WAIT_S + self._extra_s
        if now - self._began > max_wait_s:
            return f"{max_wait_s:g} s"
        return None

    def wait_for(self, lab: Lab, is_done: Callable[[], bool], description: str) -> None:
        """Wait until the predicate is true.

        Raises:
            LabError: the deadline has passed.
        """

        def poll() -> bool:
            if is_done():
                return True
            if overrun := self.overrun():
                raise LabError(f"waited {overrun} for {description}; now {lab.describe_state()}")
            return False

        lab.wait_for(poll, math.inf, description)

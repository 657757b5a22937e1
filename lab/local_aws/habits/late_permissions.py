"""A change to the policies of a role that is in use takes effect only after some seconds.

https://docs.aws.amazon.com/IAM/latest/UserGuide/troubleshoot_general.html#troubleshoot_general_eventual-consistency

What a role has at its first call works at once. On AWS, a new role's function or instance needs long enough to be
created. The lab creates it in no time, so a delay would fail every deployment.
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import threading
import time
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ministack.core import iam_evaluator

from .model import Habit
from .timeline import Timeline

if TYPE_CHECKING:
    from .model import Habits

_MIN_DELAY_S: Final = 3.0
_MAX_DELAY_S: Final = 8.0


class _Role(NamedTuple):
    account: str
    delay_s: float
    policies: Timeline[list[Any]]


class LatePermissions:
    """Remembers the recent policies of each role that has made a call, and checks its calls against older ones."""

    def __init__(self, habits: Habits) -> None:
        self._habits = habits
        self._lock = threading.Lock()
        self._roles: dict[str, _Role] = {}
        self._present_policies = iam_evaluator._gather_role_policies

    def install(self) -> None:
        """Make MiniStack's checks use the older policies."""
        iam_evaluator._gather_role_policies = self._effective_policies

    def sample(self) -> None:
        """Record the present policies. Call this often."""
        with self._lock:
            if Habit.LATE_PERMISSIONS not in self._habits:
                self._roles.clear()
            for name, role in self._roles.items():
                role.policies.note(self._present_policies(name, role.account))

    def _effective_policies(self, name: str, account: str) -> list[Any]:
        present: list[Any] = self._present_policies(name, account)
        if Habit.LATE_PERMISSIONS not in self._habits:
            return present

        with self._lock:
            if name not in self._roles:
                delay_s = self._habits.dice(Habit.LATE_PERMISSIONS, name).uniform(_MIN_DELAY_S, _MAX_DELAY_S)
                self._roles[name] = _Role(account, delay_s, Timeline(present))
            role = self._roles[name]
            effective = role.policies.at(time.monotonic() - role.delay_s)
        if effective != present:
            self._habits.note(Habit.LATE_PERMISSIONS, name, "a call is checked against its earlier policies")
        return effective

"""Functions in a VPC that have gone inactive. An invocation fails, and so do all others until the function is active.

https://docs.aws.amazon.com/lambda/latest/dg/functions-states.html
Lambda's API has two errors for this, and does not say which one it sends:
https://docs.aws.amazon.com/sdk-for-python/v1/reference/clients/lambda/errors/ResourceNotReadyException/
https://docs.aws.amazon.com/sdk-for-python/v1/reference/clients/lambda/errors/ENINotReadyException/
"""

import time
from typing import TYPE_CHECKING, Final

from ..faults import Fault
from .model import Habit

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .model import Call, Habits

_INACTIVE_SHARE: Final = 0.5
_ERRORS: Final = ("ResourceNotReadyException", "ENINotReadyException")
_BAD_GATEWAY: Final = 502
MAX_PENDING_S: Final = 3.0


class InactiveFunctions:
    """Decides which functions are inactive, and refuses their invocations."""

    def __init__(self, habits: Habits) -> None:
        self._habits = habits
        self._inactive: set[str] = set()
        self._pending_until: dict[str, float] = {}

    def deactivate_some(self, functions: Iterable[str]) -> None:
        """Let some of these functions go inactive, as if weeks had passed, and all others be active."""
        self._pending_until = {}
        self._inactive = set()
        if Habit.INACTIVE_FUNCTIONS not in self._habits:
            return
        for function in functions:
            if self._habits.dice(Habit.INACTIVE_FUNCTIONS, function).random() < _INACTIVE_SHARE:
                self._inactive.add(function)

    def fault_for(self, call: Call, function: str) -> Fault | None:
        """Return how an invocation of the function fails, or None if the function is active."""
        dice = self._habits.dice(Habit.INACTIVE_FUNCTIONS, function)
        now = time.monotonic()
        if function in self._inactive:
            self._inactive.remove(function)
            self._pending_until[function] = now + dice.uniform(0, MAX_PENDING_S)
        elif now >= self._pending_until.get(function, 0.0):
            return None

        code = dice.choice(_ERRORS)
        self._habits.note(Habit.INACTIVE_FUNCTIONS, call.role, f"{function} responds with {code}")
        return Fault(call.action, code=code, status=_BAD_GATEWAY)

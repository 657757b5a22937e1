"""Calls that are throttled, get a 5xx or a closed connection, or succeed although their response is lost.

- The errors to expect of any service: https://docs.aws.amazon.com/boto3/latest/guide/retries.html
- Auto Scaling's throttling: https://repost.aws/knowledge-center/autoscaling-api-calls-throttled
- A failed call may have taken effect: "Ensuring Idempotency" in AWS's API references
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from ..faults import CLOSED_CONNECTION, Fault
from .model import Habit

if TYPE_CHECKING:
    import random

    from .model import Call, Habits

_FAILING_SHARE: Final = 0.06
CALLS_BETWEEN_FAILURES: Final = 5
"""After a run of failures, this many calls of the same caller and action succeed. So a caller that retries succeeds."""


class _Error(NamedTuple):
    code: str
    status: int


class _Errors(NamedTuple):
    throttling: _Error
    internal: _Error


_ERRORS: Final = {
    "autoscaling": _Errors(_Error("Throttling", 400), _Error("InternalFailure", 500)),
    "cloudformation": _Errors(_Error("Throttling", 400), _Error("InternalFailure", 500)),
    "ec2": _Errors(_Error("RequestLimitExceeded", 503), _Error("InternalError", 500)),
    "lambda": _Errors(_Error("TooManyRequestsException", 429), _Error("ServiceException", 500)),
    "route53": _Errors(_Error("Throttling", 400), _Error("InternalFailure", 500)),
    "s3": _Errors(_Error("SlowDown", 503), _Error("InternalError", 500)),
    "secretsmanager": _Errors(_Error("ThrottlingException", 400), _Error("InternalServiceError", 500)),
    "ssm": _Errors(_Error("ThrottlingException", 400), _Error("InternalServerError", 500)),
    "sts": _Errors(_Error("Throttling", 400), _Error("InternalFailure", 500)),
}
_CLOSED: Final = _Error("ConnectionClosed", CLOSED_CONNECTION)


class FailingCalls:
    """Decides which calls fail, and how."""

    def __init__(self, habits: Habits) -> None:
        self._habits = habits
        self._upcoming: dict[Call, list[Fault | None]] = {}

    def fault_for(self, call: Call) -> Fault | None:
        """Return how this call fails, or None if it succeeds."""
        if Habit.FAILING_CALLS not in self._habits or call.service not in _ERRORS:
            return None

        upcoming = self._upcoming.pop(call, None) or self._draw(call)
        fault, *later = upcoming
        if later:
            self._upcoming[call] = later

        if fault:
            when = "after" if fault.after else "before"
            self._habits.note(Habit.FAILING_CALLS, call.role, f"{call.action} gets {fault.code} {when} its effect")
        return fault

    def forget(self) -> None:
        """Drop what was drawn with an earlier seed."""
        self._upcoming = {}

    def _draw(self, call: Call) -> list[Fault | None]:
        """Return the outcomes of this call and of the next ones: one success, or failures and then successes."""
        dice = self._habits.dice(Habit.FAILING_CALLS, call.role, call.action)
        if dice.random() >= _FAILING_SHARE:
            return [None]
        failures = [_fault(call, dice) for _ in range(dice.randint(1, self._habits.max_failures_in_a_row))]
        return [*failures, *[None] * CALLS_BETWEEN_FAILURES]


def _fault(call: Call, dice: random.Random) -> Fault:
    errors = _ERRORS[call.service]
    error = dice.choice([errors.throttling, errors.internal, _CLOSED])
    takes_effect = error is not errors.throttling and dice.choice([False, True])
    return Fault(call.action, code=error.code, status=error.status, after=takes_effect)

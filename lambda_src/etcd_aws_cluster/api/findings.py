"""What a preflight check finds, and how a function returns it to the function that CloudFormation has called.

The response is a list of strings. The two functions can be of different releases while a stack is updated or rolled
back, so the three markers below are part of the format, and must not be reworded.
"""

from enum import Enum, auto
from typing import NamedTuple, Self

_WARNING = "Warning: "
"""Precedes the message of a warning."""
UNREACHABLE = "cannot be reached"
"""Marks a problem that a new route may solve soon."""
NOT_VISIBLE_YET = "not visible yet"
"""Marks a problem that ends when AWS has propagated a write."""


class Severity(Enum):
    """A problem stops the deployment, and a warning does not."""

    PROBLEM = auto()
    WARNING = auto()


class Finding(NamedTuple):
    """One thing that a check has found."""

    message: str
    severity: Severity = Severity.PROBLEM

    @property
    def is_problem(self) -> bool:
        """Whether this finding stops the deployment."""
        return self.severity is Severity.PROBLEM

    def as_warning(self) -> Self:
        """Return the same finding for a deployment that must not fail."""
        return self._replace(severity=Severity.WARNING)

    def to_payload(self) -> str:
        """Serialize the finding for a function's response."""
        return self.message if self.is_problem else _WARNING + self.message

    @classmethod
    def from_payload(cls, payload: str) -> Self:
        """Read one entry of a function's response."""
        if payload.startswith(_WARNING):
            return cls(payload.removeprefix(_WARNING), Severity.WARNING)
        return cls(payload)

"""A stall that the controller has seen. It takes two readings, so a process without history cannot see it."""

from collections.abc import Mapping
from typing import NamedTuple, Self

_KEYS = ("StallGeneration", "StallIndex", "StallSeenAt")
_VALIDITY_S = 180
"""The controller stores a stall again in each run, once a minute. A cold start costs it one run."""


class Stall(NamedTuple):
    """Writes failed, and nothing was committed after ``committed_index``. ``seen_at`` is in epoch seconds."""

    generation: int
    committed_index: int
    seen_at: int

    def persists(self, *, generation: int, committed_index: int, now: float) -> bool:
        """Whether the stall was seen recently in this cluster, and nothing has been committed since."""
        is_recent = abs(now - self.seen_at) <= _VALIDITY_S
        return is_recent and generation == self.generation and committed_index <= self.committed_index

    def to_numbers(self) -> Mapping[str, float]:
        """Return the entries for ``last-run``."""
        return dict(zip(_KEYS, self, strict=True))

    @classmethod
    def from_numbers(cls, numbers: Mapping[str, float]) -> Self | None:
        """Return the stall among the entries of ``last-run``; None if there is none, or it is invalid."""
        try:
            return cls(*(int(numbers[key]) for key in _KEYS))
        except KeyError, ValueError, OverflowError:
            return None

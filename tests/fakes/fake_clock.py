"""A clock that a test sets."""

from collections.abc import Callable
from datetime import timedelta


class FakeClock:
    """The port ``Clock``. A sleep advances the time and returns at once.

    Attributes:
        slept: The duration of each sleep, in seconds.
        on_advance: Called whenever the time has advanced, so that a test can change things during a sleep.
    """

    def __init__(self, now: float = 1_700_000_000.0) -> None:
        self._started_at = now
        self._now = now
        self.slept: list[float] = []
        self.on_advance: Callable[[], None] = lambda: None

    def now(self) -> float:
        """Return epoch seconds."""
        return self._now

    def monotonic(self) -> float:
        """Return seconds since the start."""
        return self._now - self._started_at

    def sleep(self, seconds: float) -> None:
        """Record the sleep, and advance the time."""
        self.slept.append(seconds)
        self.advance(timedelta(seconds=seconds))

    def advance(self, by: timedelta) -> None:
        """Advance the time, and call ``on_advance``."""
        if by < timedelta(0):
            raise ValueError(f"time goes forward, not by {by}")
        self._now += by.total_seconds()
        self.on_advance()

"""The recent values of something, for reads that lag behind."""

import copy
import time
from collections import deque
from typing import Final

_KEPT_S: Final = 60.0


class Timeline[T]:
    """The values of the last minute. Times are monotonic. Not thread-safe: callers need a lock."""

    def __init__(self, first: T) -> None:
        self._changes = deque([(time.monotonic(), copy.deepcopy(first))])

    def note(self, value: T) -> None:
        """Record the present value."""
        now = time.monotonic()
        if value != self._changes[-1][1]:
            self._changes.append((now, copy.deepcopy(value)))
        while len(self._changes) > 1 and self._changes[1][0] < now - _KEPT_S:
            self._changes.popleft()

    def at(self, moment: float) -> T:
        """Return the value at a moment, or the oldest value if the moment is before it."""
        for changed_at, value in reversed(self._changes):
            if changed_at <= moment:
                return value
        return self._changes[0][1]

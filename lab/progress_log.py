"""Progress messages with the elapsed time, for the demo and the lab's command line."""

import time


class ProgressLog:
    """Prints messages, each with the seconds since the operation began.

    Args:
        time_width: The width of the column with the seconds.
    """

    def __init__(self, time_width: int) -> None:
        self.began_at = time.monotonic()
        self._time_width = time_width

    def say(self, message: str, *, at: float | None = None) -> None:
        """Print a message about something that happens now, or that happened at this monotonic time."""
        happened_at = time.monotonic() if at is None else at
        print(f"{happened_at - self.began_at:{self._time_width}.2f} s  {message}", flush=True)

"""Decides for how long a controller that cannot read AWS still counts as running.

docs/contributing/decisions/0035-pages.md explains the trade-off.
"""

from collections.abc import Callable
from contextlib import suppress

from ..api.alarms import TOLERATED_BLINDNESS_MIN
from ..core.errors import AwsError


class Blindness:
    """Remembers when the controller last observed the cluster. Lambda keeps this in memory for some hours.

    Args:
        read_last_run: Returns when a run last completed, according to Parameter Store. A new process needs this.
    """

    def __init__(self, read_last_run: Callable[[], float | None] = lambda: None) -> None:
        self._read_last_run = read_last_run
        self._observed_at: float | None = None

    def note_observation(self, now: float) -> None:
        """Note that the controller has observed the cluster."""
        self._observed_at = now

    def is_tolerated(self, now: float, *, may_call_aws: bool) -> bool:
        """Whether the last observation is recent enough that nobody is paged.

        False if its time is unknown. Otherwise each new process would postpone the page, possibly forever.
        """
        if self._observed_at is None and may_call_aws:
            with suppress(AwsError):
                self._observed_at = self._read_last_run()
        return self._observed_at is not None and now - self._observed_at < TOLERATED_BLINDNESS_MIN * 60

"""The time of one run: how much is left, how much is reserved, and when heartbeats are due."""

from collections.abc import Callable
from datetime import timedelta

from ..core.polling import PollIntervals
from ..core.ports import Clock
from ..core.rules.actions import Reason

_HEARTBEAT_INTERVAL_S = 60
_OBSERVATION_TIME_WITHOUT_AWS = timedelta(seconds=20)
"""The time for reading etcd after AWS has failed. Members and the call for credentials may hang too."""


class RunTimer:
    """Decides what still fits into a run, so that the run ends before Lambda's timeout.

    Args:
        time_left: Returns the seconds until that timeout.
        send_heartbeats: Restarts the timeouts of the waiting lifecycle actions.
    """

    def __init__(
        self,
        clock: Clock,
        intervals: PollIntervals,
        time_left: Callable[[], float],
        send_heartbeats: Callable[[], None],
    ) -> None:
        self._clock = clock
        self._intervals = intervals
        self._time_left = time_left
        self._send_heartbeats = send_heartbeats

        now = clock.monotonic()
        self._heartbeats_due_at = now + _HEARTBEAT_INTERVAL_S
        self._step_began_at = now
        self._last_step_s = 0.0
        self._reason: Reason | None = None
        self._reason_since = now

    def begin_step(self) -> None:
        """Start to measure a step."""
        self._step_began_at = self._clock.monotonic()

    def end_step(self) -> None:
        """Reserve this step's duration for the next step. With slow members, it can exceed the shutdown margin."""
        self._last_step_s = self._clock.monotonic() - self._step_began_at

    def note_reason(self, reason: Reason) -> None:
        """Restart ``reason_age_s`` if the planner's reason has changed."""
        if reason is not self._reason:
            self._reason = reason
            self._reason_since = self._clock.monotonic()

    def reason_age_s(self) -> float:
        """Return for how long the planner has been returning its current reason."""
        return self._clock.monotonic() - self._reason_since

    def has_time_for_tasks(self) -> bool:
        """Whether more than the shutdown margin is left."""
        return self._usable_s() > 0

    def has_time_for_step(self, delay: timedelta) -> bool:
        """Whether a delay and another step would end before the shutdown margin."""
        return self._usable_s() > delay.total_seconds() + self._last_step_s

    def has_time_to_retry(self, *, is_aws_unreadable: bool) -> bool:
        """Whether a retry of the failed step would end before the shutdown margin."""
        delay = self._intervals.aws_cache_time
        if is_aws_unreadable:
            delay += _OBSERVATION_TIME_WITHOUT_AWS
        return self.has_time_for_step(delay)

    def has_time_to_poll(self, interval: timedelta) -> bool:
        """Whether a wait between two steps may last for another interval.

        When heartbeats are due, the next scheduled run is due too, and takes over the wait.
        """
        next_poll_at = self._clock.monotonic() + interval.total_seconds()
        return next_poll_at < self._heartbeats_due_at and self.has_time_for_step(interval)

    def wait(self, delay: timedelta) -> None:
        """Send heartbeats if they are due, and sleep until the next step."""
        if self._clock.monotonic() >= self._heartbeats_due_at:
            self._heartbeats_due_at = self._clock.monotonic() + _HEARTBEAT_INTERVAL_S
            self._send_heartbeats()
        self._clock.sleep(delay.total_seconds())

    def _usable_s(self) -> float:
        return self._time_left() - self._intervals.shutdown_margin.total_seconds()

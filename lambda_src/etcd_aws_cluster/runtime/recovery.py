"""Remembers from one run to the next when the quorum last returned."""

import math

from ..core.observation.view import View, recorded_membership


class QuorumRecovery:
    """Times the quorum's return. A cold start forgets the outage, so that cold starts cannot prevent a replacement."""

    def __init__(self) -> None:
        self._is_lost = False
        self._returned_at = -math.inf

    def age_s(self, view: View, now: float) -> float:
        """Take in an observation, and return the seconds since the quorum returned; 0 while there is none.

        Args:
            now: The monotonic time at the observation's end.
        """
        if recorded_membership(view) is None:
            self._is_lost = True
            return 0.0

        if self._is_lost:
            self._is_lost = False
            self._returned_at = now
        return now - self._returned_at

"""Launches and terminations that take long, and instances on failed hosts that stay ``shutting-down``.

On AWS a termination takes minutes, and several hours if the host has a problem:
https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/TroubleshootingInstancesShuttingDown.html
"""

import math
from typing import TYPE_CHECKING, Final

from .model import Habit

if TYPE_CHECKING:
    from collections.abc import Callable

    from ..autoscaling.model import Instance
    from .model import Habits

_SLOW_SHARE: Final = 0.4
MAX_DELAY_S: Final = 8.0
"""Longer than a torture run's gather window, so that a cluster begins to form while an instance still launches."""


class SlowInstances:
    """Decides how much longer than usual each launch and termination takes.

    Args:
        has_failed: whether an instance's host has lost its power before the instance was terminated.
    """

    def __init__(self, habits: Habits, has_failed: Callable[[str], bool]) -> None:
        self._habits = habits
        self._has_failed = has_failed
        self._delays_s: dict[tuple[str, str], float] = {}
        self._stuck: set[str] = set()

    def delay_s(self, instance: Instance) -> float:
        """Return the delay of the launch or termination that the instance is in."""
        instance_id = instance.instance_id
        if instance.state.terminating and Habit.STUCK_TERMINATIONS in self._habits and self._has_failed(instance_id):
            if instance_id not in self._stuck:
                self._stuck.add(instance_id)
                self._habits.note(Habit.STUCK_TERMINATIONS, instance_id, "stays shutting-down")
            return math.inf
        if Habit.SLOW_INSTANCES not in self._habits:
            return 0.0

        transition = "termination" if instance.state.terminating else "launch"
        if (instance_id, transition) not in self._delays_s:
            self._delays_s[instance_id, transition] = self._draw(instance_id, transition)
        return self._delays_s[instance_id, transition]

    def _draw(self, instance_id: str, transition: str) -> float:
        dice = self._habits.dice(Habit.SLOW_INSTANCES, transition)
        if dice.random() >= _SLOW_SHARE:
            return 0.0
        delay_s = dice.uniform(0, MAX_DELAY_S)
        self._habits.note(Habit.SLOW_INSTANCES, instance_id, f"its {transition} takes {delay_s:.1f} s longer")
        return delay_s

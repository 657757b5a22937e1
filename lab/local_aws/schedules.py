"""Runs the scheduled actions of Auto Scaling groups that happen once. MiniStack only stores them.

Recurring ones do not run, because a test would then depend on the time of day. MiniStack runs EventBridge's rules,
unless a test holds them.
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import threading
import time
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

from ministack.services import autoscaling, eventbridge

from .autoscaling.ports import ApiError

if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from contextlib import AbstractContextManager

    from .simulator import Simulator

_SIZES: Final = ("MinSize", "MaxSize", "DesiredCapacity")


def start(simulator: Simulator, scope: Callable[[], AbstractContextManager[None]]) -> None:
    """Look for actions that are due each second, in a thread."""

    def run() -> None:
        while True:
            time.sleep(1)
            with scope(), suppress(ApiError):  # the group is gone
                _run_due(simulator)

    threading.Thread(target=run, daemon=True, name="scheduled-actions").start()


def hold_rules(held: Collection[str]) -> None:
    """Let no EventBridge rule fire whose name contains one of these strings. The caller may add strings later."""
    invoke = eventbridge._invoke_target

    def invoke_target(target: object, event: object, rule: dict[str, Any], *more: object, **named: object) -> object:
        if any(part in rule.get("Name", "") for part in tuple(held)):
            return None
        return invoke(target, event, rule, *more, **named)

    eventbridge._invoke_target = invoke_target


def _run_due(simulator: Simulator) -> None:
    for key, action in list(autoscaling._scheduled_actions.items()):
        is_once = "StartTime" in action and not action["Recurrence"]
        if is_once and datetime.fromisoformat(action["StartTime"]).timestamp() <= time.time():
            autoscaling._scheduled_actions.pop(key, None)
            sizes = {name: action[name] for name in _SIZES if action[name] >= 0}
            simulator.call("UpdateAutoScalingGroup", {"AutoScalingGroupName": action["AutoScalingGroupName"], **sizes})

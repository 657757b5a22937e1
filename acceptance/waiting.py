"""Polls until AWS or the cluster reaches a state, and prints what it is waiting for."""

from __future__ import annotations

import time
from collections.abc import Callable

POLL_S = 5
DEFAULT_TIMEOUT_S = 1800


def wait_until_resolved(find_problem: Callable[[], str | None], timeout_s: float = DEFAULT_TIMEOUT_S) -> None:
    """Wait until there is no problem. Print the problem whenever it changes.

    Raises:
        TimeoutError: There is still a problem after the timeout.
    """
    began_at = time.monotonic()
    printed_problem = None
    while problem := find_problem():
        if problem != printed_problem:
            print(f"{time.strftime('%H:%M:%S')}  {problem}", flush=True)
            printed_problem = problem
        if time.monotonic() - began_at > timeout_s:
            raise TimeoutError(f"after {timeout_s} s: {problem}")
        time.sleep(POLL_S)


def wait_until(condition: Callable[[], bool], problem: str, timeout_s: float = DEFAULT_TIMEOUT_S) -> None:
    """Wait until a condition holds. ``problem`` describes the state until then.

    Raises:
        TimeoutError: The condition still does not hold after the timeout.
    """
    wait_until_resolved(lambda: None if condition() else problem, timeout_s)

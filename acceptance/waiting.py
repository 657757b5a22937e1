"""Waits for a limited time: until AWS or the cluster reaches a state, or until calls return."""

import threading
import time
from collections.abc import Callable, Mapping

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


def run_with_time_limit(tasks: Mapping[str, Callable[[], None]], limit_s: float) -> dict[str, str]:
    """Run tasks in parallel. Return the errors of those that have failed or have not finished in time, by name."""
    errors = dict.fromkeys(tasks, f"no response within {limit_s} s")

    def run(name: str) -> None:
        try:
            tasks[name]()
        except Exception as error:  # noqa: BLE001 - the caller reports it
            errors[name] = f"{type(error).__name__}: {error}"
        else:
            del errors[name]

    # Unlike the threads of an executor, a daemon thread that hangs does not keep the process from exiting.
    threads = [threading.Thread(target=run, args=(name,), daemon=True) for name in tasks]
    deadline = time.monotonic() + limit_s
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(deadline - time.monotonic())
    return errors.copy()

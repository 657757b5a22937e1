"""Decides for how long a controller that cannot read AWS still counts as running.

docs/contributing/decisions/0035-pages.md explains the trade-off.
"""

from collections.abc import Callable
from contextlib import suppress

from ..api.alarms import TOLERATED_BLINDNESS_MIN
from ..core.errors import AwsError
from ..runtime.process_memory import ProcessMemory


def is_tolerated(
    memory: ProcessMemory, read_last_run: Callable[[], float | None], now: float, *, may_call_aws: bool
) -> bool:
    """Whether the last observation is recent enough that nobody is paged.

    False if its time is unknown. Otherwise each new process would postpone the page, possibly forever.
    """
    if memory.observed_at is None and may_call_aws:
        with suppress(AwsError):
            memory.observed_at = read_last_run()
    return memory.observed_at is not None and now - memory.observed_at < TOLERATED_BLINDNESS_MIN * 60

"""How long to wait before the next call to AWS. `jitter` is a random number from 0 to 1.

An account may call GetParameter 40 times a second in each region.
"""

from __future__ import annotations

MAX_DELAY_S = 35.0


def polling_delay(waited_s: float, jitter: float) -> float:
    """Return a member's delay between reads of the record. It is short, as the cluster may be waiting for the member.

    The delay grows from 0.2 s to 5 s with the time already waited. `jitter`, from 0 to 1, adds up to 50%.
    """
    delay_s = min(max(waited_s / 20, 0.2), 5.0)
    return delay_s * (1.0 + 0.5 * jitter)


def exponential_delay(attempts: int, jitter: float) -> float:
    """Return the delay after this many attempts.

    The delay doubles from 1 s up to 35 s. `jitter`, a random number from 0 to 1, takes off up to 50%.
    """
    doublings = min(attempts - 1, 10)  # without a limit, the power would overflow in the end
    delay_s = min(MAX_DELAY_S, 2.0**doublings)
    return delay_s * (0.5 + 0.5 * jitter)

"""Pauses between the agent's calls, compared with AWS's limit."""

import heapq
import random

import pytest

from etcd_aws_agent.backoff import exponential_delay, polling_delay

PER_S = 40.0
"""GetParameter, for a whole account in one region: https://docs.aws.amazon.com/general/latest/gr/ssm.html"""


@pytest.mark.parametrize("there_at", [0.0, 300.0])
def test_a_thousand_proxies_that_boot_at_once_get_their_record_within_a_minute(there_at: float) -> None:
    """Each calls AWS until it gets the record. Calls above the limit are throttled."""
    chance = random.Random(7)  # noqa: S311 - jitter
    asking = [(0.0, proxy, 1) for proxy in range(1000)]
    allowed, last, served_at = PER_S, 0.0, there_at
    while asking:
        now, proxy, tries = heapq.heappop(asking)
        allowed, last = min(PER_S, allowed + (now - last) * PER_S), now
        is_served = allowed >= 1
        allowed -= is_served
        if is_served and now >= there_at:
            served_at = now
        else:
            heapq.heappush(asking, (now + exponential_delay(tries, chance.random()), proxy, tries + 1))
    assert served_at - there_at < 60


def test_nine_waiting_members_stay_below_the_rate_limit() -> None:
    assert 9 / polling_delay(0.0, 0.5) < PER_S
    assert polling_delay(60.0, 0.0) == 3.0
    assert polling_delay(3600.0, 0.0) == 5.0

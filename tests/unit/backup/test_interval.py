"""What frequent snapshots cost. test_schedule.py tests when they are due."""

import pytest

from etcd_aws_cluster.backup.interval import MONTH_MIN, interval_s, price

MB = 10**6


@pytest.mark.parametrize("has_nat", [False, True])
@pytest.mark.parametrize("is_same_zone", [False, True])
def test_frequent_snapshots_cost_less_than_five_dollars_a_month(*, is_same_zone: bool, has_nat: bool) -> None:
    # Half a second with 1 GB of memory, a request, two of S3, and a kilobyte in the log
    run = 0.5 * 0.0000166667 + 0.0000002 + 2 * 0.0000004 + 0.0000005
    for size in range(0, 2000 * MB, MB // 2):
        dollars = price(size, is_same_zone=is_same_zone, has_nat=has_nat)
        every_min = interval_s(dollars) / 60
        assert every_min == 60 or MONTH_MIN * (run + dollars / every_min) < 5

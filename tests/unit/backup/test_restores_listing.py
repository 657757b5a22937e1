"""Which snapshots the backup function lists."""

import time

from tests.support.owned_snapshots import OURS, restores


def test_old_frequent_snapshots_are_listed_once_per_hour():
    """A bucket without lifecycle rules may have those of years, and an answer of Lambda has at most 6 MB."""
    now_min = int(time.time()) // 60
    old = [("hourly.db", minute, OURS) for minute in range(60, 180)]
    new = [("hourly.db", now_min - 100 + minute, OURS) for minute in range(100)]
    found = restores(*old, ("daily.db", 30, OURS), ("manual.db", 59, OURS), *new)
    listed = [each["version"] for each in found.list()]
    assert listed[100:] == ["v179", "v119", "v59", "v30"]
    assert len(set(listed[:100])) == 100

"""Times of day that Python's versions read differently. ``test_selection.py`` has all other forms."""

from datetime import date

import pytest

from etcd_aws.times.wall_times import split_time


@pytest.mark.parametrize(
    "typed", ["yesterday 24:00", "2026-12-16T24:00:00Z", "2026-12-16 24:00:00.000", "20261216T24Z", "20261216T2400Z"]
)
def test_the_end_of_a_day_is_not_read_as_its_beginning(typed):
    with pytest.raises(ValueError, match="23:59"):
        split_time(typed).read(date(2026, 12, 17))


def test_the_last_minute_of_a_day_is_read():
    assert str(split_time("yesterday 23:59").read(date(2026, 12, 17))) == "2026-12-16 23:59:00"

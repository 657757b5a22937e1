"""Working hours."""

import pytest

from etcd_aws_cdk.settings.hours import Hours
from etcd_aws_cdk.settings.rules import read_settings


@pytest.mark.parametrize(
    ("text", "begin", "end", "zone"),
    [
        ("Mon-Fri 7:00-19:00 Europe/Berlin", "0 7 * * 1,2,3,4,5", "0 19 * * 1,2,3,4,5", "Europe/Berlin"),
        ("monday - friday  07:30 - 19 europe/berlin", "30 7 * * 1,2,3,4,5", "0 19 * * 1,2,3,4,5", "Europe/Berlin"),
        ("sat-mon 0-23:59 utc", "0 0 * * 6,0,1", "59 23 * * 6,0,1", "Etc/UTC"),
        ("Tue 8-18", "0 8 * * 2", "0 18 * * 2", "Etc/UTC"),
        ("8-18", "0 8 * * *", "0 18 * * *", "Etc/UTC"),
    ],
)
def test_working_hours_may_be_typed_in_many_ways(text: str, begin: str, end: str, zone: str) -> None:
    assert read_settings({"etcd:working_hours": text}).working_hours == text
    hours = Hours.parse(text)
    assert (hours.start_cron, hours.stop_cron, hours.time_zone) == (begin, end, zone)

"""Values of etcd's flags with which etcd would not start."""

import re

import pytest

from etcd_aws_cdk.settings.model import SettingsError
from tests.infra.settings.reading import settings


@pytest.mark.parametrize(
    ("flags", "said"),
    [
        ("--election-timeout=5s", "--election-timeout to be milliseconds without a unit, such as 1000, not 5s"),
        ("--max-request-bytes=10MB", "--max-request-bytes to be a whole number without a unit, not 10MB"),
        (
            "--heartbeat-interval=500",
            "5 times the --heartbeat-interval and 50000 ms. The timeout is 1000 ms, and the interval is 500 ms",
        ),
        ("--experimental-nothing=1", "expected nothing, because etcd 3.7 has no flag"),
    ],
)
def test_the_error_for_an_invalid_flag_names_the_flag_and_the_expected_value(flags, said):
    with pytest.raises(SettingsError, match=re.escape(said)):
        settings(etcd_flags=flags)

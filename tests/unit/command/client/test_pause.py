"""The duration of a pause, as people type it."""

from __future__ import annotations

import pytest

from etcd_aws.client.pause import _duration


@pytest.mark.parametrize("text", ["1h30m", "1H 30M", " 90m ", "90min", "1 hour 30 minutes"])
def test_a_duration_can_be_typed_in_several_ways(text: str) -> None:
    assert _duration(text).total_seconds() == 90 * 60

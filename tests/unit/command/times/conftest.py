"""Lets the tests of times choose this computer's time zone."""

import time

import pytest


@pytest.fixture(autouse=True)
def local_zone():
    """Sets this computer's time zone, which is UTC at first."""
    with pytest.MonkeyPatch.context() as patch:

        def set_zone(rule):
            patch.setenv("TZ", rule)
            time.tzset()

        set_zone("UTC")
        yield set_zone
    time.tzset()

"""Fixtures and constants of the lab's own tests."""

from typing import Final

import pytest

from tests.lab.simulated import SimulatedGroup

SETTLE_S: Final = 120.0
SOON: Final = {"Delay": 0.1, "MaxAttempts": 1200}
"""A WaiterConfig for boto3 that polls often, for up to SETTLE_S."""


@pytest.fixture
def simulated() -> SimulatedGroup:
    return SimulatedGroup()

"""Fixtures of the lab's own tests."""

import pytest

from tests.lab.simulated import SimulatedGroup


@pytest.fixture
def simulated() -> SimulatedGroup:
    return SimulatedGroup()

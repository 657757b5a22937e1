"""Fixtures of the guard's tests."""

import pytest

from tests.support.lambda_harness import LambdaHarness


@pytest.fixture
def deployed(monkeypatch):
    return LambdaHarness(monkeypatch)

"""Fixtures of the tests of ``etcd-aws template``."""

import pytest


@pytest.fixture
def aws(aws):
    """The session with prepared responses. The test fails unless it has used all of them."""
    yield aws
    for stub in aws.stubs.values():
        stub.assert_no_pending_responses()

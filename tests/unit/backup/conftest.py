"""Keeps the tests of the backup function independent of each other."""

import pytest

from etcd_aws_cluster.backup.last_record import LAST_RECORD


@pytest.fixture(autouse=True)
def _cold_function():
    """Start each test without the record that an earlier test has read."""
    LAST_RECORD.forget()

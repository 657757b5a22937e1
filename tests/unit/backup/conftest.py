"""Fixtures of the backup function's tests."""

import pytest

from etcd_aws_cluster.backup import function, schedule
from etcd_aws_cluster.backup.last_record import LAST_RECORD
from tests.unit.backup.function_harness import BackupFunction


@pytest.fixture(autouse=True)
def _cold_function():
    """Start each test without the record that an earlier test has read."""
    LAST_RECORD.forget()


@pytest.fixture
def backup(monkeypatch, capsys, tmp_path):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setenv("PATH", "")  # so that no inspection finds an etcd to start
    monkeypatch.setattr(schedule, "BACKOFF", schedule.Backoff())
    function._connect.cache_clear()
    yield BackupFunction(monkeypatch, capsys)
    function._connect.cache_clear()

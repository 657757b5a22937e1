"""The size of a stopped cluster's snapshot, which the guard compares with a new quota."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from etcd_aws_cluster.core.stored.record import Restore
from etcd_aws_cluster.deployment.guard.facts import saved_snapshot_bytes
from tests.builders import a_view


@pytest.mark.parametrize(("key", "size"), [("last.db", 7), ("hourly.db", 0)])
def test_the_size_of_another_null_version_does_not_count(key, size):
    stored = a_view().stored
    record = replace(stored.record, next_snapshot=Restore(key="last.db", version="null", requested_at=1))
    reports = SimpleNamespace(last_backup=lambda: {"key": key, "version": "null", "bytes": 7})
    assert saved_snapshot_bytes(reports, replace(stored, record=record)) == size

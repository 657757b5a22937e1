"""Which snapshots are copied, and how far the copy is behind."""

from types import SimpleNamespace

import pytest

from etcd_aws_cluster.api.backup_operations import parse
from etcd_aws_cluster.backup.copy import copied_kinds, measure_lag

NOW = 1_000_000


def snapshots(*each):
    return [SimpleNamespace(taken_at=NOW - 60 * minutes, replication=state) for minutes, state in each]


@pytest.mark.parametrize(
    ("found", "minutes"),
    [
        ([], 0),
        ([(9000, "COMPLETED"), (9999, "FAILED")], 0),
        ([(1, ""), (40, ""), (41, "COMPLETED")], 40),
        ([(5, "PENDING"), (65, "FAILED"), (125, "FAILED"), (185, "COMPLETED")], 125),
        ([(500, ""), (501, "")], 500),
    ],
)
def test_the_copy_is_as_far_behind_as_the_oldest_snapshot_that_it_lacks(found, minutes):
    assert measure_lag(snapshots(*found), NOW) == {"behind_s": 60 * minutes, "missing_since": NOW - 60 * minutes}


@pytest.mark.parametrize(
    ("event", "is_copied"),
    [({"every_min": 1}, False), ({"changes": True}, False), ({"every_min": 60}, True), ({}, True)],
)
def test_frequent_snapshots_and_wrong_data_are_not_copied(event, is_copied):
    assert set(copied_kinds(parse(event))) == {"daily.db", "manual.db", "last.db", *["hourly.db", "named/"] * is_copied}

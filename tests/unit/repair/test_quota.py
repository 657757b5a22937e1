"""When a large restore of keys stops. tests/contract/repair/test_restore_keys.py has real etcd."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.history.events import Change, Value
from etcd_aws_cluster.history.keys import DatabaseSize
from etcd_aws_cluster.repair.quota import QuotaGuard

MB = 10**6


def size(file_mb, used_mb):
    """Return the size of a database with a quota of 1,000 MB, of which a restore may use 980 MB."""
    return DatabaseSize(file_mb * MB, used_mb * MB, quota_bytes=1000 * MB)


def guard_reading(*sizes):
    return QuotaGuard(SimpleNamespace(database_size=Mock(side_effect=sizes)))


def batch_of(value_bytes):
    return [Change(b"key", Value(b"x" * value_bytes, 1), Value())]


@pytest.mark.parametrize(
    ("sizes", "verdicts"),
    [
        ([size(500, 500), size(978, 978), size(980, 980)], [True, True, False]),
        ([size(990, 990)], [False]),
        ([size(990, 500), size(990, 900)], [True, True]),
        ([size(990, 500), size(991, 501)], [True, False]),
        ([EtcdError("timed out"), size(990, 990)], [True, False]),
    ],
    ids=["fills up", "almost full", "free pages", "free pages are too fragmented", "one failed request"],
)
def test_a_batch_is_admitted_until_the_used_part_or_a_growing_file_reaches_the_reserve(sizes, verdicts):
    guard = guard_reading(*sizes)

    assert [guard.admits(batch_of(MB)) for _ in sizes] == verdicts


def test_the_size_is_read_before_the_first_batch_and_then_every_256_kib():
    assert not guard_reading(size(990, 990)).admits(batch_of(10))

    guard = guard_reading(size(500, 500), size(990, 990))
    assert [guard.admits(batch_of(100_000)) for _ in range(4)] == [True, True, True, False]

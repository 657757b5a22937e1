"""Which databases the backup function starts etcd on. ``benchmarks.inspection`` measures that they fit."""

import pytest

from etcd_aws_cluster.backup.trial_memory import needed_memory_bytes
from etcd_aws_cluster.snapshot.mvcc import Size

MIB = 1024**2


def needed_mib(*, keys, revisions, key_bytes=20, leases=0):
    size = Size(revisions, keys, overwrites=revisions - keys, created_key_bytes=keys * key_bytes, leases=leases)
    return needed_memory_bytes(size) / MIB


@pytest.mark.parametrize(
    ("memory_mib", "revisions"), [(512, 1_650_000), (1024, 6_500_000), (2048, 16_000_000), (3008, 20_000_000)]
)
def test_few_keys_may_have_millions_of_revisions(memory_mib, revisions):
    assert needed_mib(keys=1000, revisions=revisions) <= memory_mib
    assert needed_mib(keys=1000, revisions=revisions + revisions // 20) > memory_mib


@pytest.mark.parametrize(
    ("memory_mib", "revisions"), [(512, 330_000), (1024, 1_300_000), (2048, 3_200_000), (3008, 5_000_000)]
)
def test_long_keys_and_leases_do_not_lower_the_limit_for_any_revisions(memory_mib, revisions):
    assert needed_mib(keys=revisions, revisions=revisions, key_bytes=300, leases=revisions) <= memory_mib


@pytest.mark.parametrize("burden", [{"key_bytes": 300}, {"leases": 700_000}], ids=str)
def test_cheap_overwrites_do_not_admit_many_long_keys_or_leases(burden):
    assert needed_mib(keys=700_000, revisions=1_400_000) <= 1024
    assert needed_mib(keys=700_000, revisions=1_400_000, **burden) > 1024


def test_no_memory_setting_admits_more_revisions_than_the_function_has_time_for():
    assert needed_mib(keys=1000, revisions=21_000_000) > 10240


def test_the_function_keeps_a_tenth_of_its_memory_free():
    """With 1.5 million long keys, a restore test needed 1,049 MiB."""
    assert needed_mib(keys=1_500_000, revisions=1_500_000, key_bytes=300) > 1049

"""Which stored changes continue a snapshot. tests/contract/backup/continuous has changes of real etcd."""

import pytest

from etcd_aws_cluster.backup.continuous.capture import reason_for_snapshot
from etcd_aws_cluster.buckets.chain import Segment, chain_of, end_of
from etcd_aws_cluster.buckets.metadata import SnapshotInfo
from etcd_aws_cluster.buckets.snapshots import as_time

BASE = SnapshotInfo(
    {"key": "hourly.db", "time": as_time(10 * 60)}, {"cluster-id": "c1", "revision": "100", "users-revision": "1"}
)
"""Taken in minute 10, at revision 100."""


def segment(minute: int, after: int, until: int, cluster: str = "c1") -> Segment:
    return Segment(cluster, minute * 60_000, after, until)


CHAINS = {
    "the first segment begins before the snapshot": (
        [segment(9, 80, 90), segment(11, 90, 110), segment(12, 110, 120)],
        120,
    ),
    "segments overlap": ([segment(11, 100, 110), segment(12, 100, 105), segment(13, 105, 120)], 120),
    "a segment is missing": ([segment(11, 100, 110), segment(13, 120, 130)], 110),
    "a new chain has begun": ([segment(11, 100, 110), segment(12, 500, 500), segment(13, 500, 510)], 110),
    "a chain has begun in the snapshot's second": (
        [Segment("c1", 600_500, 100, 100), segment(11, 100, 110)],
        110,
    ),
    "the cluster was set back a second later": ([Segment("c1", 601_000, 90, 90), segment(11, 90, 110)], 100),
    "another cluster has the same revisions": ([segment(11, 100, 110, "c2")], 100),
    "the cluster was set back after the snapshot": ([segment(11, 90, 90), segment(12, 90, 110)], 100),
    "the cluster was set back before it": ([segment(8, 90, 200), segment(9, 95, 95), segment(11, 95, 110)], 110),
}


@pytest.mark.parametrize(("segments", "end"), CHAINS.values(), ids=CHAINS)
def test_a_chain_ends_where_changes_are_missing_or_belong_to_other_data(segments: list[Segment], end: int) -> None:
    assert end_of(BASE, chain_of(BASE, segments)) == end
    assert bool(reason_for_snapshot(BASE, segments[::-1], "1")) == (end < segments[-1].until)


def test_the_key_of_format_1_is_read_and_written() -> None:
    key = "changes/1/cdf818194e3a8c32/8202522752876_20261217T031407Z_18201-18301.gz"
    found = Segment("cdf818194e3a8c32", 1_797_477_247_123, 18201, 18301)
    assert (Segment.of(key), found.key) == (found, key)
    assert Segment.of(key.replace("/1/", "/2/")) is None

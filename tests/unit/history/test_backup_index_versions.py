"""Which snapshot ``KEY@VERSION`` names when the search for changes begins there."""

import pytest

from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.history.backup_index import BackupIndex, Position
from tests.support.owned_snapshots import OURS, OWNER, s3_with


@pytest.mark.parametrize(("key", "revision"), [("daily.db", 10), ("upload.db", 30), ("hourly.db", 30)])
def test_the_version_null_names_the_snapshot_with_that_key(key, revision):
    s3 = s3_with(
        ("daily.db", 1, OURS | {"revision": "10"}), ("upload.db", 2, {}), ("hourly.db", 3, OURS | {"revision": "30"})
    )
    for stored in s3.objects["bucket"]:
        stored.version = "null"
    index = BackupIndex(SnapshotBucket(s3, "bucket", Owner(OWNER)), None)
    present = Position(cluster=OURS["cluster-id"], revision=99, time=600)

    assert index.start_of_search({"key": key, "version": "null"}, present).revision == revision

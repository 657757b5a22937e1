"""The index of backups in a bucket without versioning, where each snapshot has the version ``null``."""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import AwsError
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


@pytest.mark.parametrize(
    ("keys", "unversioned_keys", "can_add"),
    [
        (["manual.db", "hourly.db"], [], True),
        (["manual.db", "hourly.db"], ["manual.db", "hourly.db"], False),
        (["hourly.db"], ["hourly.db"], True),
        (["manual.db", "hourly.db"], ["manual.db"], True),
    ],
    ids=["versioning", "no versioning", "nothing to overwrite", "versioning enabled later"],
)
def test_a_snapshot_can_be_added_unless_it_would_overwrite_another(keys, unversioned_keys, can_add):
    s3 = s3_with(*((key, minute, OURS) for minute, key in enumerate(keys)))
    for stored in s3.objects["bucket"]:
        if stored.key in unversioned_keys:
            stored.version = "null"

    assert BackupIndex(SnapshotBucket(s3, "bucket", Owner(OWNER)), None).can_add_snapshot() == can_add


@pytest.mark.parametrize("bucket", [None, Mock(list_keys=Mock(side_effect=AwsError("denied")))], ids=["none", "denied"])
def test_no_snapshot_is_known_to_be_addable_without_a_bucket_that_can_be_listed(bucket):
    assert not BackupIndex(bucket, None).can_add_snapshot()


@pytest.mark.parametrize(("selection", "revision"), [({}, 10), ({"scope": {"after": 1}}, 30)])
def test_a_search_that_must_miss_no_change_starts_at_a_snapshot_that_began_after_the_time(selection, revision):
    during = OURS | {"revision": "10", "complete-until": "100"}
    s3 = s3_with(("hourly.db", 2, during), ("hourly.db", 3, OURS | {"revision": "30"}))
    index = BackupIndex(SnapshotBucket(s3, "bucket", Owner(OWNER)), None)
    present = Position(cluster=OURS["cluster-id"], revision=99, time=600)

    assert index.start_of_search({"until": 110, **selection}, present).revision == revision

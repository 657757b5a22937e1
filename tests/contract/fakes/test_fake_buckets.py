"""The lab's S3 and ``FakeBuckets`` give the backup function and the transfers the same results.

Also tests lambda_src/etcd_aws_cluster/buckets/snapshots.py.
"""

import io

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.named import NamedSnapshots
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import AwsError
from tests.fakes.fake_buckets import FakeBuckets
from tests.fakes.fake_clock import FakeClock


@pytest.fixture(scope="module", params=["fake", "lab"])
def s3(request):
    if request.param == "fake":
        return FakeBuckets(FakeClock())
    s3 = request.getfixturevalue("lab").client("s3")
    s3.create_bucket(Bucket="changes")
    for bucket in ("snapshots", "transfers"):
        s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    return s3


def test_each_version_of_a_snapshot_keeps_its_content_and_its_metadata(s3):
    backups = SnapshotBucket(s3, "snapshots", Owner("orders"))
    assert not backups.newest()
    for content, owner in [(b"1", "orders"), (b"22", "orders"), (b"333", "users")]:
        s3.upload_fileobj(io.BytesIO(content), "snapshots", "daily.db", ExtraArgs={"Metadata": {"owner": owner}})

    assert [snapshot["bytes"] for snapshot in backups.list()] == [3, 2, 1]
    newest_own = backups.newest()["daily.db"]
    assert newest_own == (backups.list()[1], {"owner": "orders"}, "")
    assert b"".join(backups.chunks(newest_own.snapshot)) == b"22"
    with backups.open(newest_own.snapshot) as file:
        file.seek(0)
        assert file.read() == b"22"
    with pytest.raises(AwsError, match="404"):
        backups.info(newest_own.snapshot | {"key": "manual.db"})


def test_segments_are_listed_by_cluster_and_the_newest_first(s3):
    changes = ChangeBucket(s3, "changes")
    first, second = Segment("a", 1000, 1, 2), Segment("a", 2000, 2, 3)
    event = {"kv": {"mod_revision": "2"}}
    for segment in (first, second, Segment("b", 3000, 1, 2)):
        changes.add(segment, [{"events": [event]}])

    assert changes.segments("a", since=0) == [second, first]
    assert list(changes.events([first], {})) == [event]


def test_a_segment_was_read_no_later_than_it_was_stored(s3):
    changes = ChangeBucket(s3, "changes")
    in_the_past, in_the_future = Segment("c", 1000, 1, 2), Segment("c", 9 * 10**12, 2, 3)
    for segment in (in_the_past, in_the_future):
        changes.add(segment, [])

    assert changes.read_at(in_the_past) == 1
    stored_at = s3.head_object(Bucket="changes", Key=in_the_future.key)["LastModified"]  # in whole seconds
    assert int(changes.read_at(in_the_future)) == stored_at.timestamp()


def test_a_state_is_empty_until_it_is_written(s3):
    changes = ChangeBucket(s3, "changes")
    assert changes.read_state("proof") == {}
    for count in (1, 2):
        changes.write_state("proof", {"count": count})
    assert changes.read_state("proof") == {"count": 2}


def test_a_copy_has_the_chosen_version_and_new_metadata(s3, tmp_path):
    source, copy = {"Bucket": "transfers", "Key": "source"}, {"Bucket": "transfers", "Key": "copy"}
    s3.upload_fileobj(io.BytesIO(b"old"), *source.values(), ExtraArgs={"Metadata": {"owner": "users"}})
    old = s3.head_object(**source)
    s3.put_object(**source, Body=b"")
    arguments = {"Metadata": {"revision": "9"}, "MetadataDirective": "REPLACE", "CopySourceIfMatch": old["ETag"]}

    with pytest.raises(ClientError, match="Precondition"):
        s3.copy(source, *copy.values(), ExtraArgs=arguments)
    s3.copy(source | {"VersionId": old["VersionId"]}, *copy.values(), ExtraArgs=arguments)

    s3.download_file(*copy.values(), str(tmp_path / "copy"), ExtraArgs={})
    assert (tmp_path / "copy").read_bytes() == b"old"
    assert s3.head_object(**copy)["Metadata"] == {"revision": "9"}
    assert s3.get_object(**copy, Range="bytes=1-99")["Body"].read() == b"ld"
    with pytest.raises(ClientError, match="InvalidRange"):
        s3.get_object(**source, Range="bytes=0-99")


@pytest.mark.parametrize("size", [4, 9 * 1024**2], ids=["at once", "in parts"])
@pytest.mark.parametrize("has_versioning", [True, False])
def test_a_deleted_name_is_not_found_and_leaves_a_marker_only_with_versioning(s3, has_versioning, size):
    bucket = f"named-{has_versioning}-{size}".lower()
    content = bytes(size)
    s3.create_bucket(Bucket=bucket)
    if has_versioning:
        set_versioning(s3, bucket, "Enabled")
    backups = SnapshotBucket(s3, bucket, Owner("orders"))
    named = NamedSnapshots(backups)
    s3.upload_fileobj(io.BytesIO(content), bucket, "manual.db", ExtraArgs={"Metadata": {"owner": "orders"}})

    copy = named.add(backups.list()[0], "golden")
    assert named.find("golden") == [copy]
    assert b"".join(backups.chunks(copy)) == content

    s3.delete_object(Bucket=bucket, Key=copy["key"])
    assert named.find("golden") == []
    assert backups.list_keys([copy["key"]]) == [copy] * has_versioning
    markers = s3.list_object_versions(Bucket=bucket).get("DeleteMarkers", [])
    assert [marker["Key"] for marker in markers] == [copy["key"]] * has_versioning


def set_versioning(s3, bucket, status):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def contents_by_version(s3, bucket):
    versions = s3.list_object_versions(Bucket=bucket)["Versions"]
    return {
        version["VersionId"]: s3.get_object(Bucket=bucket, Key="key", VersionId=version["VersionId"])["Body"].read()
        for version in versions
        if version["Key"] == "key"
    }


def test_a_bucket_that_has_never_had_versioning_reports_no_version_but_accepts_null(s3):
    target = {"Bucket": "never-versioned", "Key": "key"}
    s3.create_bucket(Bucket="never-versioned")
    for content in (b"overwritten", b"kept"):
        s3.put_object(**target, Body=content)

    assert "VersionId" not in s3.head_object(**target)
    assert "VersionId" not in s3.head_object(**target, VersionId="null")
    assert contents_by_version(s3, "never-versioned") == {"null": b"kept"}
    s3.copy(target | {"VersionId": "null"}, "never-versioned", "copy", ExtraArgs={})
    assert s3.head_object(Bucket="never-versioned", Key="copy")["ContentLength"] == len(b"kept")

    set_versioning(s3, "never-versioned", "Enabled")
    assert s3.head_object(**target)["VersionId"] == "null"


def test_a_suspended_bucket_overwrites_only_the_null_version_until_versioning_is_enabled(s3):
    target = {"Bucket": "suspended", "Key": "key"}
    s3.create_bucket(Bucket="suspended")
    set_versioning(s3, "suspended", "Enabled")
    s3.put_object(**target, Body=b"before")
    before = s3.head_object(**target)["VersionId"]

    set_versioning(s3, "suspended", "Suspended")
    for content in (b"overwritten", b"kept"):
        s3.put_object(**target, Body=content)
    assert s3.head_object(**target)["VersionId"] == "null"

    set_versioning(s3, "suspended", "Enabled")
    s3.put_object(**target, Body=b"after")
    after = s3.head_object(**target)["VersionId"]
    assert contents_by_version(s3, "suspended") == {before: b"before", "null": b"kept", after: b"after"}

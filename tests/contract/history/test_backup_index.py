"""Which of real etcd's backups the search uses, and which it reports as not searched."""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import AwsError
from tests.contract.key_history import repair, search_pages

pytestmark = [pytest.mark.real_etcd, pytest.mark.usefixtures("no_repair_time_limits")]


def test_another_clusters_snapshots_in_a_shared_bucket_are_not_searched(cluster):
    revision = cluster.put(b"/app/key")
    SnapshotBucket(cluster.s3, cluster.snapshot_bucket, Owner("users")).take(
        cluster.client, cluster.client.read(cluster.endpoint), ""
    )
    cluster.call("/kv/compaction", revision=str(revision))
    (found,) = search_pages(cluster, "/app/")
    assert (found["changes"], found["searched_after"]) == ([], revision)
    assert found["notes"] == []


def test_a_snapshot_without_a_revision_is_reported_as_not_searched(cluster):
    revision = cluster.put(b"/app/key")
    metadata = {"owner": cluster.backups.owner.name, "cluster-id": "abc"}  # as it is stored without a quorum
    cluster.s3.put_object(Bucket=cluster.snapshot_bucket, Key="replaced.db", Body=b"data", Metadata=metadata)
    cluster.call("/kv/compaction", revision=str(revision))
    (found,) = search_pages(cluster, "/app/")
    assert "were not searched, such as replaced.db@" in found["notes"][0]


def test_unreadable_backups_are_not_mistaken_for_empty_backups(cluster, monkeypatch):
    cluster.begin_backup()
    revision = cluster.put(b"/app/key")
    cluster.capture()
    cluster.call("/kv/compaction", revision=str(revision))
    cluster.s3.put_object(Bucket=cluster.change_bucket, Key=cluster.latest_point().chain[0].key, Body=b"no gzip")
    assert "is damaged" in repair(cluster, changes=True).changes("/app/", 20)["notes"][0]

    monkeypatch.setattr(cluster.backups, "list_keys", Mock(side_effect=AwsError("denied")))
    found = repair(cluster).changes("/app/", 20)
    assert (found["notes"], found["continue_at"]) == (
        ["The snapshots cannot be listed: denied"],
        f"revision={revision}",
    )

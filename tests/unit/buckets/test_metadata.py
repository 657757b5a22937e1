"""Whether a snapshot is the cluster's own, and how the origin of another one is described."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.buckets.metadata import Owner, SnapshotInfo
from etcd_aws_cluster.core.stored.record import Restore
from tests.builders import CLUSTER
from tests.support.owned_snapshots import LOST_RECORD, OURS, OWNER, THEIRS


@pytest.mark.parametrize(
    ("metadata", "has_own_bucket", "named", "origin"),
    [
        (OURS, False, "", ""),
        ({"owner": OWNER, "cluster-id": "destroyed"}, False, "", ""),
        (THEIRS, True, "v1", "the cluster '1/eu-west-1/users'"),
        ({"owner": "2/eu-west-1/orders"}, True, "", "the cluster '2/eu-west-1/orders'"),
        ({"owner": "1/us-east-1/orders"}, True, "", "the cluster '1/us-east-1/orders'"),
        ({"owner": "\x1b[2K"}, True, "", "the cluster '\\x1b[2K'"),
        ({"cluster-id": "abc"}, True, "", ""),
        ({"cluster-id": "abc"}, False, "v1", ""),
        ({"cluster-id": f"{CLUSTER:x}"}, False, "", ""),
        ({"cluster-id": "abc"}, False, "v2", "an unknown cluster with the ID 'abc'"),
        ({}, True, "", "an upload"),
        (OURS | {"imported-from": "old.db"}, True, "v1", "an import of 'old.db'"),
    ],
)
def test_the_origin_of_a_snapshot(metadata, has_own_bucket, named, origin):
    record = replace(
        LOST_RECORD, next_snapshot=Restore(key="last.db", version=named, requested_at=1) if named else None
    )
    owner = Owner(OWNER, has_own_bucket, lambda: record)
    assert owner.origin_of(SnapshotInfo({"key": "last.db", "version": "v1"}, metadata)) == origin

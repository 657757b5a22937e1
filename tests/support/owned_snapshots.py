"""Buckets with snapshots of several owners."""

from dataclasses import replace
from datetime import UTC, datetime
from operator import itemgetter
from types import SimpleNamespace

from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.inspection import Findings
from etcd_aws_cluster.backup.restores import Restores
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from tests.builders import CLUSTER, SAVING, a_member, a_record, iid
from tests.fakes.fake_buckets import FakeBuckets
from tests.fakes.fake_clock import FakeClock

LOST_RECORD = replace(a_record([a_member(1)]), snapshot_attempt=SAVING, terminated_since={iid(1): SAVING})
"""The record of a cluster whose only instance is terminated."""
OWNER = "1/eu-west-1/orders"
OURS = {"owner": OWNER, "cluster-id": f"{CLUSTER:x}"}
THEIRS = OURS | {"owner": "1/eu-west-1/users"}
"""The S3 metadata of another cluster's snapshot. ``OURS`` is the metadata of this cluster's."""


def s3_with(*objects):
    """Return S3 with these objects. Each has a key, metadata, and a minute that also names its version."""
    s3 = FakeBuckets(FakeClock())
    for key, minute, metadata in sorted(objects, key=itemgetter(1)):
        stored = s3.add("bucket", key, b"x", metadata)
        stored.version = f"v{minute}"
        stored.stored_at = datetime.fromtimestamp(60 * minute, UTC)
    return s3


def restores(*objects, **findings):
    """Return ``Restores`` for a bucket. ``findings`` has inspection results by version, and other snapshots pass."""
    backups = SnapshotBucket(s3_with(*objects), "bucket", Owner(OWNER))
    inspector = SimpleNamespace(
        stored=lambda snapshot: findings.get(snapshot["version"], Findings(keys=7)),
        settings=SimpleNamespace(manages_users=False),
    )
    return Restores(backups, RestorePoints(backups, None), inspector)

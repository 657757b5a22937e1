"""Which snapshots are a cluster's own, and which of them restores a lost cluster."""

import time
from dataclasses import replace
from datetime import UTC, datetime
from operator import itemgetter
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.clients import Client
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.inspection import Findings
from etcd_aws_cluster.backup.restores import Restores
from etcd_aws_cluster.backup.trial_restore import CannotRunError
from etcd_aws_cluster.buckets.metadata import Owner, SnapshotInfo
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import AwsError, SnapshotError
from etcd_aws_cluster.core.stored.record import Restore
from etcd_aws_cluster.snapshot.mvcc import StoredUser
from etcd_aws_cluster.status.backups import oldest_and_newest
from tests.builders import CLUSTER, SAVING, a_member, a_record, iid
from tests.fakes.fake_buckets import FakeBuckets
from tests.fakes.fake_clock import FakeClock

LOST = replace(a_record([a_member(1)]), snapshot_attempt=SAVING, terminated_since={iid(1): SAVING})
NAME = "1/eu-west-1/orders"
OURS = {"owner": NAME, "cluster-id": f"{CLUSTER:x}"}
THEIRS = OURS | {"owner": "1/eu-west-1/users"}


def s3_with(*objects):
    """Return S3 with these objects. Each has a key, metadata, and a minute that also names its version."""
    s3 = FakeBuckets(FakeClock())
    for key, minute, metadata in sorted(objects, key=itemgetter(1)):
        stored = s3.add("bucket", key, b"x", metadata)
        stored.version = f"v{minute}"
        stored.stored_at = datetime.fromtimestamp(60 * minute, UTC)
    return s3


def restores(*objects, **findings):
    """Return the restores of a bucket. ``findings`` has the inspections by version; other snapshots pass."""
    backups = SnapshotBucket(s3_with(*objects), "bucket", Owner(NAME))
    inspector = SimpleNamespace(stored=lambda snapshot: findings.get(snapshot["version"], Findings(keys=7)))
    inspector.settings = SimpleNamespace(manages_users=False)
    return Restores(backups, RestorePoints(backups, None), inspector)


@pytest.mark.parametrize(
    ("metadata", "has_own_bucket", "named", "origin"),
    [
        (OURS, False, "", ""),
        ({"owner": NAME, "cluster-id": "destroyed"}, False, "", ""),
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
    record = replace(LOST, next_snapshot=Restore(key="last.db", version=named, requested_at=1) if named else None)
    owner = Owner(NAME, has_own_bucket, lambda: record)
    assert owner.origin_of(SnapshotInfo({"version": "v1"}, metadata)) == origin


@pytest.mark.parametrize(
    "newer",
    [
        ("hourly.db", 9, OURS | {"cluster-id": "abc"}),
        ("hourly.db", 9, THEIRS),
        ("manual.db", 9, {}),
        ("replaced.db", 9, OURS),
        ("hourly.db", 8, OURS),
        ("hourly.db", 4, OURS),
    ],
    ids=["earlier cluster", "other owner", "uploaded", "wrong data", "fails the inspection", "older"],
)
def test_a_lost_cluster_gets_its_newest_snapshot_that_passes(newer):
    snapshot, at = restores(("daily.db", 5, OURS), newer, v8=Findings(problem="damaged")).newest_of(LOST)
    assert (snapshot["key"], snapshot["version"], at) == ("daily.db", "v5", 300)


def test_a_skipped_check_or_a_full_database_does_not_stop_an_automatic_restore():
    found = Findings(skipped=["etcd was not started"], quota="it is full")
    assert restores(("daily.db", 5, OURS), v5=found).newest_of(LOST)[0]["version"] == "v5"


@pytest.mark.parametrize(
    ("found", "reason"),
    [
        (Findings(problem="damaged"), "no usable snapshot of this cluster: .*damaged"),
        (Findings(login_problem="no root"), "root"),
    ],
)
def test_an_automatic_restore_reports_why_it_has_no_snapshot(found, reason):
    with pytest.raises(SnapshotError, match=reason):
        restores(("daily.db", 5, OURS), v5=found).newest_of(LOST)


def test_an_automatic_restore_uses_nothing_that_failed_verification():
    found = restores(("daily.db", 5, OURS), ("daily.db", 4, OURS))
    found.points.suspects = lambda _point: ["daily.db of today"]
    with pytest.raises(SnapshotError, match=r"daily\.db of today failed verification"):
        found.newest_of(LOST)


def test_an_automatic_restore_inspects_what_it_has_assembled():
    found = restores(("daily.db", 5, OURS), assembled=Findings(problem="it is damaged"))
    found.points.latest = lambda base: Mock(base=base, chain=["a segment"])
    found.points.store = lambda _point: {"key": "assembled.db", "time": "now", "version": "assembled"}
    with pytest.raises(SnapshotError, match="it is damaged"):
        found.newest_of(LOST)


def test_an_older_command_cannot_restore_another_owners_snapshot_by_accident():
    found = restores(("daily.db", 5, THEIRS))
    (snapshot,) = found.list()
    assert (
        "it is from the cluster '1/eu-west-1/users'"
        in found.check(snapshot, is_running=False, any_origin=False)["problem"]
    )
    assert not found.check(snapshot, is_running=False, any_origin=True)["problem"]


@pytest.mark.parametrize("found", [Findings(login_problem="no root"), Findings(quota="too large")])
def test_a_login_or_quota_risk_blocks_only_the_restore_of_a_running_cluster(found):
    restore = restores(("daily.db", 5, OURS), v5=found)
    (snapshot,) = restore.list()
    running = restore.check(snapshot, is_running=True, any_origin=False)
    lost = restore.check(snapshot, is_running=False, any_origin=False)
    assert (lost["problem"], lost["risks"]) == ("", [running["problem"]])
    assert running["problem"]


def test_the_restore_test_takes_the_newest_own_snapshot():
    assert restores(("last.db", 5, OURS), ("daily.db", 9, THEIRS)).test()["version"] == "v5"
    assert restores(("daily.db", 9, THEIRS)).test() == {"keys": 0}


@pytest.mark.parametrize(
    "found",
    [Findings(problem="reason"), Findings(login_problem="reason"), Findings(trial_error=CannotRunError("reason"))],
)
def test_the_restore_test_fails_unless_etcd_has_served_the_snapshot(found):
    with pytest.raises((SnapshotError, CannotRunError), match="reason"):
        restores(("daily.db", 5, OURS), v5=found).test()


@pytest.mark.parametrize(
    ("noted", "has_own_bucket", "version"),
    [("v5", True, "v5"), ("v5", False, "v5"), ("deleted", True, None), (None, True, "v9"), (None, False, None)],
)
def test_the_status_shows_no_foreign_snapshot_as_the_last_backup(noted, has_own_bucket, version):
    s3 = s3_with(("daily.db", 5, OURS), ("manual.db", 9, THEIRS), ("replaced.db", 10, OURS))
    store = SimpleNamespace(last_backup=lambda: noted and {"version": noted})
    settings = SimpleNamespace(backup_bucket="bucket", has_own_bucket=has_own_bucket)
    oldest, found = oldest_and_newest(s3, store, LOST, settings)
    assert (oldest and oldest["version"]) == ("v5" if has_own_bucket else None)
    assert (found and found["version"]) == version


def test_the_status_counts_no_import_as_a_restore_point():
    imported = {"imported-from": "old.db"}
    s3 = s3_with(("imported.db", 1, imported), ("daily.db", 5, OURS), ("imported.db", 9, imported))
    settings = SimpleNamespace(backup_bucket="bucket", has_own_bucket=True)
    found = oldest_and_newest(s3, SimpleNamespace(last_backup=lambda: None), LOST, settings)
    assert [snapshot["version"] for snapshot in found] == ["v5", "v5"]


def test_old_frequent_snapshots_are_listed_once_per_hour():
    """A bucket without lifecycle rules may have those of years, and an answer of Lambda has at most 6 MB."""
    now_min = int(time.time()) // 60
    old = [("hourly.db", minute, OURS) for minute in range(60, 180)]
    new = [("hourly.db", now_min - 100 + minute, OURS) for minute in range(100)]
    found = restores(*old, ("daily.db", 30, OURS), ("manual.db", 59, OURS), *new)
    listed = [each["version"] for each in found.list()]
    assert listed[100:] == ["v179", "v119", "v59", "v30"]
    assert len(set(listed[:100])) == 100


def test_a_check_compares_the_snapshots_users_with_the_declared_clients():
    users = {"shop": StoredUser(is_root=True, has_password=True)}
    parts = restores(("manual.db", 1, OURS), v1=Findings(foreign_users=users))
    parts.inspector.settings.manages_users = True
    parts.inspector.clients = lambda: [Client(user="shop", read=["/shop/"]), Client(user="bank", admin=True)]
    (snapshot,) = parts.backups.list()

    def check():
        return parts.check(snapshot, is_running=True, any_origin=True)

    assert check()["users"]["taken_over"] == ["shop"]

    parts.inspector.stored = lambda _: Findings()  # too large to be read
    assert (check()["users"]["is_read"], check()["users"]["taken_over"]) == (False, ["bank", "etcd-aws", "shop"])

    parts.inspector.clients = Mock(side_effect=AwsError("Throttling"))
    assert "users" not in check()
    assert check()["skipped"] == ["The snapshot's etcd users were not compared with the declared clients: Throttling"]

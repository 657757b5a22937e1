"""Which snapshots the status reports as the cluster's backups."""

from types import SimpleNamespace

import pytest

from etcd_aws_cluster.status.backups import oldest_and_newest
from tests.support.owned_snapshots import LOST_RECORD, OURS, THEIRS, s3_with


@pytest.mark.parametrize(
    ("noted", "has_own_bucket", "version"),
    [("v5", True, "v5"), ("v5", False, "v5"), ("deleted", True, None), (None, True, "v9"), (None, False, None)],
)
def test_the_status_shows_no_foreign_snapshot_as_the_last_backup(noted, has_own_bucket, version):
    s3 = s3_with(("daily.db", 5, OURS), ("manual.db", 9, THEIRS), ("replaced.db", 10, OURS))
    store = SimpleNamespace(last_backup=lambda: noted and {"version": noted})
    settings = SimpleNamespace(backup_bucket="bucket", has_own_bucket=has_own_bucket)
    oldest, found = oldest_and_newest(s3, store, LOST_RECORD, settings)
    assert (oldest and oldest["version"]) == ("v5" if has_own_bucket else None)
    assert (found and found["version"]) == version


def test_the_status_counts_no_import_as_a_restore_point():
    imported = {"imported-from": "old.db"}
    s3 = s3_with(("imported.db", 1, imported), ("daily.db", 5, OURS), ("imported.db", 9, imported))
    settings = SimpleNamespace(backup_bucket="bucket", has_own_bucket=True)
    found = oldest_and_newest(s3, SimpleNamespace(last_backup=lambda: None), LOST_RECORD, settings)
    assert [snapshot["version"] for snapshot in found] == ["v5", "v5"]

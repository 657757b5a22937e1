"""A snapshot with a name is also stored under a key of its own, where no lifecycle rule expires it.

Also tests lambda_src/etcd_aws_cluster/backup/earlier_names.py, lambda_src/etcd_aws_cluster/buckets/named.py and
lambda_src/etcd_aws_cluster/api/named_snapshots.py.
"""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.backup_operations import (
    ListWithOrigins,
    SelectRestorePoint,
    TakeScheduledSnapshot,
    TakeSnapshot,
)
from etcd_aws_cluster.api.snapshots import NoSuchSnapshotError
from etcd_aws_cluster.backup import earlier_names
from etcd_aws_cluster.core.errors import SnapshotError
from tests.fakes.fake_session import aws_error
from tests.unit.backup.function_harness import ATTEMPT, HOURLY_RUN, OTHER_OWNERS

pytestmark = pytest.mark.filterwarnings("ignore:No application metrics to publish")

SCHEDULED_RUNS = [HOURLY_RUN, TakeScheduledSnapshot().event()]


def take(backup, name=""):
    backup.clock.sleep(60)
    return backup.invoke(TakeSnapshot("manual", reason="on request", name=name).event())


def select(backup, selection):
    return backup.invoke(SelectRestorePoint(selection).event())["snapshot"]


def by_name(name):
    return {"key": "manual.db", "name": name}


def listed_names(backup):
    """Return the names in the list, the oldest first, and whether each is below ``named/``."""
    rows = reversed(backup.invoke(ListWithOrigins().event()))
    return [(row["name"], row["key"].startswith("named/")) for row in rows if "name" in row]


def stored_keys(backup):
    return [stored.key.partition("/")[0] for stored in backup.snapshots]


def upgrade(backup):
    backup.clock.sleep(3600)
    properties = {"On": ["Create", "Update"], "etcd_version": "3.5.30"}
    assert not backup.send_request(backup.invoke, "Update", properties | {"names": "kept"}, properties)["problem"]


def delete(backup, name):
    snapshot = select(backup, by_name(name))
    backup.s3.delete_object(Bucket="snapshots", Key=snapshot["key"])
    return snapshot


def expire_deleted(backup, *, with_markers):
    deleted_keys = backup.s3.delete_markers["snapshots"]
    backup.snapshots[:] = [stored for stored in backup.snapshots if stored.key not in deleted_keys]
    if with_markers:
        deleted_keys.clear()


def deny_writes(backup, monkeypatch, prefix):
    add = backup.s3.add

    def add_unless_denied(bucket, key, *arguments):
        if key.startswith(prefix):
            raise aws_error("SlowDown", 503)
        return add(bucket, key, *arguments)

    monkeypatch.setattr(backup.s3, "add", add_unless_denied)


def test_a_name_selects_a_copy_that_is_replicated_and_is_never_the_newest_backup(backup):
    backup.configure(backup_copy="copy")
    taken = take(backup, "golden")

    original, copy = backup.snapshots
    assert copy.key.startswith("named/orders/golden/")
    assert (copy.content, copy.tagging) == (original.content, "copy=true")
    assert select(backup, by_name("golden")) == taken
    assert select(backup, {})["key"] == "manual.db"


def test_a_used_name_stores_a_backup_and_fails_until_its_snapshot_is_deleted(backup):
    first = take(backup, "golden")
    take(backup, "golden2")
    with pytest.raises(SnapshotError, match="etcd-aws backup orders --delete golden"):
        take(backup, "golden")
    assert stored_keys(backup)[4:] == ["manual.db"]

    delete(backup, "golden")
    with pytest.raises(NoSuchSnapshotError):
        select(backup, by_name("golden"))
    assert select(backup, {"key": first["key"], "version": first["version"]}) == first

    second = take(backup, "golden")
    assert select(backup, by_name("golden")) == second


def test_a_cluster_of_the_same_name_in_another_account_does_not_use_up_a_name(backup):
    backup.add_snapshot("named/orders/golden/1600000000.db", name="golden", owner=OTHER_OWNERS["account"])
    taken = take(backup, "golden")
    assert select(backup, by_name("golden")) == taken


def test_a_failed_copy_is_reported_with_the_snapshot_that_is_stored(backup, monkeypatch):
    deny_writes(backup, monkeypatch, "named/")
    with pytest.raises(SnapshotError, match=r"manual\.db@\S+ is stored, but without a name, so it will expire.*Slow"):
        take(backup, "golden")


def test_data_that_may_be_corrupt_is_not_kept(backup):
    backup.corrupt(0, 1, 2)
    take(backup, "golden")
    assert stored_keys(backup) == ["replaced.db"]


def test_an_upgrade_keeps_the_clusters_earlier_names_once_and_with_their_times(backup):
    times = [backup.add_snapshot("manual.db", name=name)["time"] for name in ("twice", "twice", "once")]
    backup.add_snapshot("manual.db", name="foreign", owner=OTHER_OWNERS["cluster"])

    upgrade(backup)
    upgrade(backup)

    assert stored_keys(backup)[4:] == ["named", "named", "named", "manual.db", "manual.db"]
    assert listed_names(backup) == [("twice", True), ("twice", True), ("once", True)]
    assert select(backup, by_name("once"))["time"] == times[2]
    with pytest.raises(NoSuchSnapshotError, match="2 snapshots"):
        select(backup, by_name("twice"))


@pytest.mark.parametrize("obstacle", ["stopped", "no quorum", "stopping", "corrupt"])
def test_nothing_is_copied_unless_a_manual_snapshot_can_follow(backup, obstacle):
    original = backup.add_snapshot("manual.db", name="golden")
    {
        "stopped": backup.stop,
        "no quorum": lambda: backup.kill(0, 1),
        "stopping": lambda: backup.change_record(snapshot_attempt=ATTEMPT),
        "corrupt": lambda: backup.corrupt(0, 1, 2),
    }[obstacle]()

    upgrade(backup)

    assert listed_names(backup) == [("golden", False)]
    assert select(backup, by_name("golden")) == original


@pytest.mark.parametrize("run", SCHEDULED_RUNS)
def test_the_first_scheduled_run_after_a_start_keeps_the_names_and_a_new_snapshot_follows(backup, run):
    backup.add_snapshot("manual.db", name="golden")

    backup.invoke(run)
    assert stored_keys(backup) == ["manual.db", "daily.db", "named", "manual.db"]

    backup.invoke(run)
    assert stored_keys(backup).count("manual.db") == 2
    assert listed_names(backup) == [("golden", True)]


@pytest.mark.parametrize("run", SCHEDULED_RUNS)
def test_a_scheduled_run_takes_no_manual_snapshot_without_an_earlier_name(backup, run):
    backup.add_snapshot("manual.db")
    backup.invoke(run)
    assert stored_keys(backup) == ["manual.db", "daily.db"]


def test_the_search_for_earlier_names_ends_at_the_clusters_last_report_in_a_shared_bucket(backup, monkeypatch):
    old = backup.add_snapshot("manual.db")
    upgrade(backup)
    backup.add_snapshot("manual.db", owner=OTHER_OWNERS["cluster"])
    head_object = Mock(wraps=backup.s3.head_object)
    monkeypatch.setattr(backup.s3, "head_object", head_object)

    backup.invoke(HOURLY_RUN)

    assert old["version"] not in [call.kwargs.get("VersionId") for call in head_object.call_args_list]


def test_a_snapshot_that_has_failed_after_the_copies_is_taken_by_the_next_run(backup, monkeypatch):
    backup.add_snapshot("manual.db", name="golden")
    with monkeypatch.context() as patch:
        deny_writes(backup, patch, "manual.db")
        backup.invoke(HOURLY_RUN)

    backup.invoke(HOURLY_RUN)

    assert stored_keys(backup) == ["manual.db", "daily.db", "named", "manual.db"]


def test_a_failed_copy_blocks_nothing_and_is_repeated_without_reviving_a_deleted_name(backup, monkeypatch):
    for name in ("failing", "deleted"):
        backup.add_snapshot("manual.db", name=name)
    with monkeypatch.context() as patch:
        deny_writes(backup, patch, "named/orders/failing/")
        upgrade(backup)
        delete(backup, "deleted")
        expire_deleted(backup, with_markers=False)

        backup.invoke(HOURLY_RUN)
        assert stored_keys(backup).count("manual.db") == 3
        assert listed_names(backup) == [("failing", False)]
        with pytest.raises(SnapshotError, match="is named failing"):
            take(backup, "failing")

    backup.invoke(HOURLY_RUN)
    assert listed_names(backup) == [("failing", True)]


def test_copies_that_do_not_fit_into_the_time_are_left_to_the_next_run(backup, monkeypatch):
    backup.add_snapshot("manual.db", name="golden")
    with monkeypatch.context() as patch:
        patch.setattr(earlier_names, "_SHARE_OF_TIME", -1)
        upgrade(backup)
    assert listed_names(backup) == [("golden", False)]

    backup.invoke(HOURLY_RUN)
    assert listed_names(backup) == [("golden", True)]


@pytest.mark.parametrize("versioning", ["Enabled", None])
def test_a_deleted_name_does_not_return_after_a_rollback_and_a_second_upgrade(backup, versioning):
    backup.s3.versioning["snapshots"] = versioning
    backup.add_snapshot("manual.db", name="deleted")
    upgrade(backup)
    delete(backup, "deleted")
    expire_deleted(backup, with_markers=True)

    backup.add_snapshot("manual.db", name="after-the-rollback")
    upgrade(backup)
    backup.invoke(HOURLY_RUN)

    assert listed_names(backup) == [("after-the-rollback", True)]
    with pytest.raises(NoSuchSnapshotError):
        select(backup, by_name("deleted"))
    assert take(backup, "deleted") == select(backup, by_name("deleted"))

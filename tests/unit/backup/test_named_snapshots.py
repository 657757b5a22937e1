"""A snapshot with a name is also stored under a key of its own, where no lifecycle rule expires it.

Also tests lambda_src/etcd_aws_cluster/backup/earlier_names.py.
"""

import pytest

from etcd_aws_cluster.api.backup_operations import ListWithOrigins, SelectRestorePoint, TakeSnapshot
from etcd_aws_cluster.api.snapshots import NoSuchSnapshotError, SnapshotExistsError
from tests.unit.backup.function_harness import OTHER_OWNERS

pytestmark = pytest.mark.filterwarnings("ignore:No application metrics to publish")


def by_name(name):
    return {"key": "manual.db", "name": name}


def take(backup, name):
    backup.clock.sleep(60)
    return backup.invoke(TakeSnapshot("manual", reason="on request", name=name).event())


def select(backup, selection):
    return backup.invoke(SelectRestorePoint(selection).event())["snapshot"]


def upgrade(backup):
    backup.clock.sleep(3600)
    properties = {"On": [], "etcd_version": "3.5.30"}
    backup.send_request(backup.invoke, "Update", properties | {"names": "kept"}, properties)


def test_a_name_selects_a_copy_that_is_replicated_and_is_never_the_newest_backup(backup):
    backup.configure(backup_copy="copy")
    taken = take(backup, "golden")

    original, copy = backup.snapshots
    assert copy.key.startswith("named/orders/golden/")
    assert (copy.content, copy.tagging) == (original.content, "copy=true")
    assert select(backup, by_name("golden")) == taken
    assert select(backup, {})["key"] == "manual.db"


def test_a_name_is_refused_until_its_snapshot_is_deleted(backup):
    first = take(backup, "golden")
    take(backup, "golden2")
    with pytest.raises(SnapshotExistsError, match="etcd-aws backup orders --delete golden"):
        take(backup, "golden")
    assert [stored.key for stored in backup.snapshots[4:]] == ["manual.db"]

    backup.s3.delete_markers.add(first["key"])
    with pytest.raises(NoSuchSnapshotError):
        select(backup, by_name("golden"))
    assert select(backup, {"key": first["key"], "version": first["version"]}) == first

    second = take(backup, "golden")
    assert select(backup, by_name("golden")) == second


def test_data_that_may_be_corrupt_is_not_kept(backup):
    backup.corrupt(0, 1, 2)
    take(backup, "golden")
    assert [stored.key for stored in backup.snapshots] == ["replaced.db"]


def test_an_upgrade_copies_nothing_unless_a_new_snapshot_can_follow(backup):
    backup.add_snapshot("manual.db", name="golden")
    backup.kill(0, 1, 2)
    upgrade(backup)
    assert [stored.key for stored in backup.snapshots] == ["manual.db"]


def test_an_upgrade_keeps_the_clusters_earlier_names_once_and_with_their_times(backup):
    times = [backup.add_snapshot("manual.db", name=name)["time"] for name in ("twice", "twice", "once")]
    backup.add_snapshot("manual.db", name="foreign", owner=OTHER_OWNERS["cluster"])
    newest = backup.add_snapshot("hourly.db")

    upgrade(backup)
    upgrade(backup)

    kept = [row for row in backup.invoke(ListWithOrigins().event()) if row["key"].startswith("named/")]
    assert [(row["name"], row["time"], row["origin"]) for row in reversed(kept)] == [
        ("twice", times[0], ""),
        ("twice", times[1], ""),
        ("once", times[2], ""),
    ]
    assert select(backup, by_name("once"))["time"] == times[2]
    assert select(backup, {}) == newest
    with pytest.raises(NoSuchSnapshotError, match="2 snapshots"):
        select(backup, by_name("twice"))

"""The backup function in a bucket in which each snapshot overwrites the previous one of its kind."""

from unittest.mock import Mock, create_autospec

import pytest

from etcd_aws_cluster.api import backup_operations as operations
from etcd_aws_cluster.api.snapshots import seconds_of
from etcd_aws_cluster.backup.inspection import Inspector
from etcd_aws_cluster.core.errors import SnapshotError
from tests.support.lambda_harness import STACK_ID, snapshot_file
from tests.unit.backup.function_harness import ATTEMPT, HOURLY_RUN, VERIFY

pytestmark = pytest.mark.filterwarnings("ignore:No application metrics to publish")

UPGRADE = {
    "RequestType": "Update",
    "StackId": STACK_ID,
    "LogicalResourceId": "Snapshot",
    "OldResourceProperties": {"On": ["Create", "Update"], "etcd_version": "3.5.30"},
    "ResourceProperties": {"On": ["Create", "Update"], "etcd_version": "3.6.9"},
}
"""CloudFormation's request before it replaces the first member."""


@pytest.fixture(params=["Suspended", None], ids=["suspended", "never enabled"])
def backup(request, backup):
    backup.s3.versioning["snapshots"] = request.param
    return backup


def assemble(backup, snapshot):
    """Return the content of the snapshot that the function builds from this one and the changes up to revision 4."""
    assembled = backup.invoke({"list": True, "assemble": {"snapshot": snapshot, "revision": 4}})
    return next(stored.content for stored in backup.snapshots if stored.key == assembled["key"])


@pytest.mark.parametrize(("event", "key"), [({"take": "manual"}, "manual.db"), (HOURLY_RUN, "daily.db")])
def test_a_snapshot_is_stored_selected_and_verified(backup, event, key):
    taken = backup.invoke(event)
    assert (taken["key"], taken["version"]) == (key, "null")

    selected = backup.invoke({"list": True, "select": {"key": key, "until": seconds_of(taken)}})["snapshot"]
    assert not backup.invoke({"check": selected})["problem"]


def test_a_stop_gets_its_final_snapshot(backup):
    final = backup.request_final_snapshot()
    assert (final.key, final.version, final.error) == ("last.db", "null", "")


def test_an_upgrade_of_etcd_gets_its_snapshot_and_tests_it(backup, monkeypatch):
    respond = Mock()
    monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", respond)
    inspect = create_autospec(Inspector.stored, side_effect=Inspector.stored)
    monkeypatch.setattr(Inspector, "stored", inspect)
    backup.add_snapshot("manual.db")

    backup.invoke(UPGRADE)

    assert respond.call_args.kwargs["problem"] == ""
    (stored,) = backup.snapshots
    _, tested = inspect.call_args.args
    assert (tested["key"], tested["version"], tested["time"]) == ("manual.db", "null", stored.stored_at.isoformat())


def test_a_lost_cluster_gets_its_newest_snapshot(backup):
    backup.add_snapshot("daily.db")
    backup.add_snapshot("hourly.db")
    backup.lose_all_instances()
    final = backup.request_final_snapshot()
    assert (final.attempt, final.key, final.version) == (ATTEMPT, "hourly.db", "null")


def test_an_overwritten_snapshot_is_neither_verified_nor_assembled(backup):
    backup.configure(changes_bucket="changes")
    selected = backup.add_snapshot("hourly.db")
    backup.add_snapshot("hourly.db")
    backup.add_change("c")

    assert f"has overwritten hourly.db@{selected['time']}" in backup.invoke({"check": selected})["problem"]
    with pytest.raises(SnapshotError, match="has overwritten"):
        assemble(backup, selected)


def test_an_assembled_snapshot_is_reused_only_for_the_same_null_version(backup):
    backup.configure(changes_bucket="changes")
    first = backup.add_snapshot("daily.db", snapshot_file(["a", "first"]))
    second = backup.add_snapshot("größer.db", snapshot_file(["a", "second"]))
    backup.add_change("c")

    assert b"first" in assemble(backup, first)
    assert b"second" in assemble(backup, second)
    assert backup.snapshots[-1].metadata["made-of"].isascii()


def test_a_search_from_an_overwritten_assembled_snapshot_reports_its_successor(backup):
    """The command finds out in this way that the data has changed which the operator has confirmed."""
    backup.configure(changes_bucket="changes")
    confirmed = backup.add_snapshot("assembled.db", **{"cluster-id": "", "revision": ""})
    successor = backup.add_snapshot("assembled.db", **{"cluster-id": "", "revision": ""})
    search = operations.FindRestorePoint({"snapshot": confirmed, "until": 0})
    assert backup.invoke(search.event())["snapshot"] == successor


def test_each_new_null_version_is_compared_with_the_changes(backup):
    backup.configure(changes_bucket="changes")
    backup.add_snapshot("daily.db")
    backup.add_change("c")
    backup.add_snapshot("hourly.db", snapshot_file(["a", "b", "c"]), revision="4")
    assert backup.invoke(VERIFY) == {"proven": 1, "doubts": 0}
    assert backup.invoke(VERIFY) == {"proven": 0, "doubts": 0}

    backup.add_snapshot("hourly.db", snapshot_file(["a", "b", "wrong"]), revision="4")
    assert backup.invoke(VERIFY) == {"proven": 0, "doubts": 1}


def test_the_last_backups_metadata_belongs_to_no_other_null_version(backup):
    taken = backup.invoke({"take": "manual"})
    assert backup.store.reports.last_backup_metadata(taken)
    assert backup.store.reports.last_backup_metadata(backup.add_snapshot("hourly.db")) is None

"""What ``etcd-aws restore`` checks, asks and says before it requests a restore from the controller.

tests/end_to_end/test_backups.py has a real cluster.

Also tests lambda_src/etcd_aws_cluster/api/loss.py.
"""

import pytest

from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.backup_operations import AssembleSnapshot, InspectSnapshot, SelectRestorePoint
from tests.fakes.fake_functions import SNAPSHOT, restore_point
from tests.support.operations import has_all_data
from tests.unit.command.commands.restore.outcomes import (
    assert_refused,
    assert_restored,
    report_inspection,
    restored_snapshot,
)

pytestmark = pytest.mark.usefixtures("backup")


def add_changes_to_backup(cluster):
    """Give the restore point changes from continuous backup. Return the snapshot that is assembled from them."""
    cluster.back_up("assembled.db")
    assembled = cluster.snapshots.pop()  # the backup function never lists this key
    cluster.functions.add_keys(SelectRestorePoint, pieces=1)
    cluster.functions.respond(AssembleSnapshot, assembled)
    return assembled


def lose_quorum(cluster, *, backup_lead=0, is_same_cluster=True):
    """Leave one member. The backups report a revision that is ``backup_lead`` ahead of that member's."""
    world = cluster.world
    survivor = max(world.in_service())
    cluster.lose_instances(2)

    status = world.etcd.read(world.endpoint(survivor))
    cluster_id = f"{status.cluster_id:x}" if is_same_cluster else "another"
    cluster.functions.add_keys(SelectRestorePoint, cluster=cluster_id, revision=status.revision + backup_lead)


# Before the question


def test_force_restores_a_snapshot_whose_verification_crashes(cluster):
    cluster.functions.fail(InspectSnapshot, "Runtime.OutOfMemory")
    assert_refused(cluster, "restore etcd --yes", "unverified, add --force")
    assert_restored(cluster, "restore etcd --yes --force", "hourly.db")


def test_the_snapshot_is_described_before_the_prompt(cluster, monkeypatch):
    snapshot = SNAPSHOT | {"time": "2001-01-17T03:00:07+00:00"}
    cluster.functions.respond(SelectRestorePoint, restore_point(snapshot, complete_until="2001-01-17T02:59:30+00:00"))
    cluster.inspection = {"skipped": ["etcd was not started on it."]}
    monkeypatch.setattr("builtins.input", lambda _question: "no")

    said = assert_refused(cluster, "restore etcd", "nothing was changed")

    for fact in ("2001-01-17 03:00:07 UTC", " d ago", "this cluster", "1,234 keys, 2.0 MB", "not started"):
        assert fact in said
    assert "will be lost. Writes after 02:59:30 UTC may be missing too." in said


@pytest.mark.parametrize(
    ("pieces", "sentence"),
    [
        pytest.param(0, "The snapshot has every write from before it began, at 03:00:06 UTC.", id="alone"),
        pytest.param(1, "Writes after 03:00:06 UTC may be missing too.", id="with changes"),
    ],
)
def test_a_manual_snapshot_is_complete_up_to_its_beginning(cluster, monkeypatch, pieces, sentence):
    snapshot = SNAPSHOT | {"key": "manual.db", "time": "2001-01-17T03:00:07+00:00"}
    point = restore_point(snapshot, complete_until="2001-01-17T03:00:06+00:00", pieces=pieces)
    cluster.functions.respond(SelectRestorePoint, point)
    cluster.functions.respond(AssembleSnapshot, snapshot)
    monkeypatch.setattr("builtins.input", lambda _question: "no")

    said = assert_refused(cluster, "restore etcd", "nothing was changed")

    assert f"All later writes will be lost. {sentence}\n" in said


def test_a_single_key_is_described_in_the_singular(cluster):
    cluster.inspection = {"keys": 1}
    assert "Content:  1 key, 1 byte" in assert_restored(cluster, "restore etcd --yes", "hourly.db")


def test_the_prompt_names_a_foreign_origin(cluster, backup, monkeypatch):
    cluster.functions.add_keys(SelectRestorePoint, origin="the cluster '1/eu-west-1/users'")
    questions = []
    monkeypatch.setattr("builtins.input", lambda question: questions.append(question) or "etcd")

    assert_restored(cluster, f"restore etcd {backup[0]}", "hourly.db")

    assert "with the data of the cluster '1/eu-west-1/users'" in questions[0]


def test_a_snapshot_that_fails_the_inspection_is_refused_even_with_force(cluster):
    report_inspection(cluster, "hourly.db", problem="etcd does not start on it")
    reason = r"nothing was changed, because hourly.db@\S+ cannot be restored: etcd does not"
    assert_refused(cluster, "restore etcd --yes --force", reason)


def test_an_assembled_snapshot_is_the_one_that_is_inspected(cluster):
    assembled = add_changes_to_backup(cluster)
    report_inspection(cluster, "assembled.db", problem="it is damaged")
    assert_refused(cluster, "restore etcd --yes", "it is damaged")

    report_inspection(cluster, "assembled.db", revision=10**17)
    assert_restored(cluster, "restore etcd --yes", "assembled.db")
    assert restored_snapshot(cluster).version == assembled["version"]
    assert restored_snapshot(cluster).revision == 10**17


def test_a_snapshot_that_failed_verification_needs_force(cluster, backup):
    cluster.functions.add_keys(SelectRestorePoint, doubts=["hourly.db"])
    assert_refused(cluster, f"restore etcd {backup[0]} --yes", "Choose another time, or add --force")
    assert_restored(cluster, "restore etcd --yes --force", "hourly.db")


def test_a_lost_cluster_can_be_restored_although_a_setting_has_to_change_afterwards(cluster):
    lose_quorum(cluster, backup_lead=1)
    report_inspection(cluster, "hourly.db", risks=["the controller has no user"])
    assert_refused(cluster, "restore etcd --yes", "Fix this problem first, or add --force")
    assert_restored(cluster, "restore etcd --yes --force", "hourly.db")


def test_with_changes_needs_a_snapshots_name(cluster):
    reason = "--with-changes: got 'latest', expected a snapshot as KIND@TIME"
    assert_refused(cluster, "restore etcd --with-changes --yes", reason)


def test_if_changes_cannot_be_assembled_the_error_offers_the_snapshot_without_them(cluster):
    add_changes_to_backup(cluster)
    cluster.functions.respond(AssembleSnapshot, CommandError("AccessDenied"))
    reason = r"AccessDenied\nTo restore the snapshot without later changes: etcd-aws restore etcd hourly"
    assert_refused(cluster, "restore etcd --yes", reason)


# The data that is replaced


@pytest.mark.parametrize(
    ("is_same_cluster", "backup_lead", "key"),
    [(True, 1, "assembled.db"), (True, 0, "replaced.db"), (False, 1, "replaced.db")],
)
def test_a_surviving_member_is_restored_unless_the_backups_are_newer(cluster, is_same_cluster, backup_lead, key):
    add_changes_to_backup(cluster)
    lose_quorum(cluster, backup_lead=backup_lead, is_same_cluster=is_same_cluster)
    assert_restored(cluster, "restore etcd --yes", key)


def test_a_surviving_members_snapshot_is_inspected(cluster):
    lose_quorum(cluster)
    report_inspection(cluster, "replaced.db", problem="it is damaged")
    assert_refused(cluster, "restore etcd --yes --force", r"replaced.db@\S+ cannot be restored: it is damaged")


def test_an_unresponsive_member_that_may_have_newer_data_needs_force(cluster):
    for instance_id in cluster.world.followers():
        cluster.world.stop_for_good(instance_id)
    assert_refused(cluster, "restore etcd --yes", "restore it by hand. If you do not need it, add --force")
    assert_restored(cluster, "restore etcd --yes --force", "replaced.db")


def test_an_operator_gives_up_the_unresponsive_members_only_once(cluster, monkeypatch):
    for instance_id in cluster.world.followers():
        cluster.world.stop_for_good(instance_id)
    questions = []
    monkeypatch.setattr("builtins.input", lambda question: questions.append(question) or "etcd")

    assert_restored(cluster, "restore etcd", "replaced.db")

    assert questions == [
        "Type the cluster's name to lose the data of these instances: ",
        "Type the cluster's name to replace its data: ",
    ]


def test_an_unresponsive_member_whose_instance_is_gone_needs_no_force(cluster):
    lose_quorum(cluster)
    assert_restored(cluster, "restore etcd --yes", "replaced.db")
    assert has_all_data(cluster.world)

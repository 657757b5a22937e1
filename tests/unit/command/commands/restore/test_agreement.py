"""What ``etcd-aws restore`` checks, asks and says, with a stack of 0.4.0, which it restores by resizing the group.

test_command.py has the shipped controller, and tests/end_to_end/test_backups.py a real cluster.

Also tests lambda_src/etcd_aws_cluster/api/loss.py.
"""

import pytest

from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.backup_operations import AssembleSnapshot, InspectSnapshot
from tests.support.restore_stack import BACKUP, SURVIVOR

# Before the question


def test_force_restores_a_snapshot_whose_verification_crashes(stack):
    stack.functions.fail(InspectSnapshot, "Runtime.OutOfMemory")
    assert stack.refuses("unverified, add --force")
    assert stack.restore(force=True) == "backup"


def test_the_snapshot_is_described_before_the_prompt(stack, monkeypatch):
    stack.inspection_by_version["backup"] = {"skipped": ["etcd was not started on it."]}
    stack.restore_point["complete_until"] = "2026-01-17T02:59:30+00:00"
    monkeypatch.setattr("builtins.input", lambda _question: "no")
    assert stack.refuses("nothing was changed", ask=True)
    said = "\n".join(stack.messages)
    for fact in ("2026-01-17 03:00:07 UTC", "your time", " d ago", "this cluster", "1,234 keys, 2.0 MB", "not started"):
        assert fact in said
    assert "will be lost. Writes after 02:59:30 UTC may be missing too." in said


def test_a_single_key_is_described_in_the_singular(stack):
    stack.inspection_by_version["backup"] = {"keys": 1}
    stack.restore()
    assert "Content:  1 key, 2.0 MB" in "\n".join(stack.messages)


def test_the_prompt_names_a_foreign_origin(stack, monkeypatch):
    stack.restore_point["origin"], questions = "the cluster '1/eu-west-1/users'", []
    monkeypatch.setattr("builtins.input", lambda question: questions.append(question) or "orders")
    assert stack.restore(BACKUP.name, ask=True) == "backup"
    assert "with the data of the cluster '1/eu-west-1/users'" in questions[0]


def test_a_snapshot_that_fails_the_inspection_is_refused_even_with_force(stack):
    stack.inspection_by_version["backup"] = {"problem": "etcd does not start on it"}
    assert stack.refuses(r"nothing was changed, because hourly.db@\S+ cannot be restored: etcd does not", force=True)


def test_an_assembled_snapshot_is_the_one_that_is_inspected(stack):
    stack.restore_point["pieces"] = 1
    stack.inspection_by_version["assembled"] = {"problem": "it is damaged"}
    assert stack.refuses("it is damaged")
    stack.inspection_by_version = {}
    assert stack.restore() == "assembled"
    assert stack.request["revision"] == 9


def test_a_snapshot_that_failed_verification_needs_force(stack):
    stack.restore_point["doubts"] = ["hourly.db"]
    assert stack.refuses("add --force", BACKUP.name)
    assert stack.restore(force=True) == "backup"


def test_a_lost_cluster_can_be_restored_although_a_setting_has_to_change_afterwards(stack):
    stack.lose_quorum(revision=1)
    stack.inspection_by_version["backup"] = {"risks": ["the controller has no user"]}
    assert stack.refuses("add --force")
    assert stack.restore(force=True) == "backup"


def test_with_changes_needs_a_snapshots_name(stack):
    assert stack.refuses("--with-changes: got 'latest', expected a snapshot as KIND@TIME", with_changes=True)


def test_the_function_of_an_earlier_release_is_understood(stack):
    stack.functions.release = "0.2.0"
    assert stack.refuses("this stack cannot restore a revision", "revision=9")
    assert stack.restore("2026-01-17 03:14 UTC") == "backup"
    assert "  Skipped:  All checks except the checksum, because this stack's release is too old." in stack.messages


def test_if_changes_cannot_be_assembled_the_error_offers_the_snapshot_without_them(stack):
    stack.restore_point["pieces"] = 1
    stack.functions.respond(AssembleSnapshot, CommandError("AccessDenied"))
    assert stack.refuses(r"AccessDenied\nTo restore the snapshot without later changes: etcd-aws restore orders hourly")


# The data that is replaced


@pytest.mark.parametrize(
    ("cluster", "revision", "version"), [("c1", 8, "assembled"), ("c1", 9, "replaced"), ("c2", 8, "replaced")]
)
def test_a_surviving_member_is_restored_unless_the_backups_are_newer(stack, cluster, revision, version):
    stack.restore_point["pieces"] = 1
    stack.lose_quorum(cluster=cluster, revision=revision)
    assert stack.restore() == version


def test_a_surviving_members_snapshot_is_inspected(stack):
    stack.lose_quorum()
    stack.inspection_by_version["replaced"] = {"problem": "it is damaged"}
    assert stack.refuses(r"replaced.db@\S+ cannot be restored: it is damaged", force=True)


def test_a_survivor_is_inspected_too_if_the_quorum_is_lost_during_the_prompt(stack):
    stack.final_snapshot, stack.inspection_by_version["replaced"] = SURVIVOR, {"problem": "it is damaged"}
    assert stack.refuses("it is damaged", force=True)


def test_an_unresponsive_member_that_may_have_newer_data_needs_force(stack):
    stack.lose_quorum(silent=["i-1"])
    assert stack.refuses("add --force")
    assert stack.restore(force=True) == "replaced"


def test_an_unresponsive_member_whose_instance_is_gone_needs_no_force(stack):
    stack.lose_quorum(silent=["i-2"])
    assert stack.restore() == "replaced"


def test_the_writes_of_a_quorum_that_returns_during_the_second_prompt_are_not_rolled_back(stack, monkeypatch):
    states = iter([SURVIVOR, SURVIVOR | {"revision": 10}])

    def change_cluster(_question):
        stack.final_snapshot = next(states)
        return "orders"

    monkeypatch.setattr("builtins.input", change_cluster)
    assert stack.refuses("revision 10 instead of 9", ask=True)

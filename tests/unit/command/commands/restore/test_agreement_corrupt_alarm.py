"""What ``etcd-aws restore`` does about a snapshot with a CORRUPT alarm."""

import pytest

from etcd_aws_cluster.api.backup_operations import InspectSnapshot
from etcd_aws_cluster.backup.inspection import Findings
from tests.support.transfer_stack import TransferStack, snapshot_of

CORRUPT = Findings(corrupt_members=[0xABC], revision=9).verdict(is_running=True)
(WARNING,) = CORRUPT["notes"]


@pytest.fixture
def stack(monkeypatch):
    stack = TransferStack(monkeypatch)
    stack.add("orders", "hourly.db", snapshot_of("own"), {"owner": "orders"})
    stack.add("elsewhere", "old.db", snapshot_of("foreign"))
    return stack


@pytest.mark.parametrize("source", ["", "s3://elsewhere/old.db"])
def test_a_script_needs_force_to_restore_a_snapshot_with_a_corrupt_alarm(stack, source):
    stack.inspection = CORRUPT
    assert stack.refuses("from before the CORRUPT alarm, or add --force", source=source)
    assert WARNING in stack.messages
    assert [snapshot["key"] for snapshot in stack.backups().list()] == ["hourly.db"]

    stack.restore(source=source, force=True)
    assert stack.restored == snapshot_of("foreign" if source else "own")


def test_an_operator_is_warned_of_the_alarm_and_prompted_only_once(stack, monkeypatch):
    stack.inspection, was_warned = CORRUPT, []
    monkeypatch.setattr("builtins.input", lambda _question: was_warned.append(WARNING in stack.messages) or "orders")
    stack.restore(source="s3://elsewhere/old.db", ask=True)
    assert was_warned == [True]


def test_a_corrupt_cluster_is_rebuilt_from_its_correct_member_without_force(stack):
    survivor = stack.add("orders", "replaced.db", snapshot_of("survivor"), {"owner": "orders"})
    stack.lose_quorum(version=survivor.version)
    stack.selected["orders"], stack.inspection_by_version[survivor.version] = {"has_quorum": False}, CORRUPT
    stack.restore()
    assert stack.restored == snapshot_of("survivor")
    assert WARNING in stack.messages


def test_a_corrupt_cluster_is_restored_from_an_earlier_backup_without_force(stack):
    stack.inspection_by_version["replaced"] = CORRUPT
    stack.restore()
    assert stack.restored == snapshot_of("own")
    assert WARNING not in stack.messages


@pytest.mark.parametrize(("verdict", "is_said"), [({}, True), ({"has_corrupt_alarm": False}, False)])
def test_restore_reports_if_the_stack_is_too_old_to_check_for_the_alarm(stack, verdict, is_said):
    stack.functions.release = "0.4.0"
    stack.functions.add_keys(InspectSnapshot, **verdict)
    stack.restore()
    note = "  Skipped:  The check for a CORRUPT alarm in the snapshot, because this stack's release is too old."
    assert (note in stack.messages) == is_said

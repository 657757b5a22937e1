"""How ``etcd-aws restore`` resizes the group of a stack of 0.4.0, and waits for the new cluster."""

import re

import pytest
from botocore.exceptions import ClientError

from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.backup_operations import InspectSnapshot
from tests.fakes.fake_functions import STATUS
from tests.support.restore_stack import SURVIVOR


def test_a_restore_replaces_the_data_and_names_the_snapshot_that_undoes_it(cluster, backup):
    cluster.is_old_stack = True
    old_data = set(cluster.world.data())

    exit_code, output = cluster.run("restore etcd --yes")

    assert exit_code == 0, output
    assert cluster.resizes
    assert cluster.world.data() & old_data == backup[1]

    replaced = re.search(r"replaced.db@\S+", output)[0]
    assert cluster.run(f"restore etcd {replaced} --yes")[0] == 0
    assert cluster.world.data() >= old_data


def test_a_restore_that_may_not_change_the_groups_size_leaves_no_request(stack):
    """The controller would follow it if a schedule set the size to 0 within the hour."""

    def denied(**_request):
        raise ClientError({"Error": {"Code": "AccessDenied"}}, "UpdateAutoScalingGroup")

    stack.update_auto_scaling_group = denied
    with pytest.raises(ClientError, match="AccessDenied"):
        stack.restore()
    assert not stack.changes


def test_a_stopped_cluster_gets_its_configured_size_and_not_an_earlier_restores_size(stack):
    stack.desired_capacity, stack.record = 0, {"state": "retired", "restored_at": stack.requested_at}
    stack.request = {"version": "earlier", "size": [5, 5]}
    stack.restore()
    assert stack.changes[-1] == "size 1"


def test_without_the_status_a_restore_by_resizing_needs_force(stack):
    stack.functions.respond(STATUS, CommandError("the function has timed out"))
    assert stack.refuses("add --force")
    assert stack.restore(force=True) == "backup"


def test_restore_fails_if_the_cluster_has_formed_from_other_data(stack):
    stack.next_records = iter([{"state": "existing", "generation": 2, "restored_at": 5}])
    with pytest.raises(CommandError, match="has not formed from the requested snapshot"):
        stack.restore()


def test_a_long_wait_prints_its_reason_and_advises_no_undo(stack):
    stack.next_records = iter([{"state": "restoring", "generation": 2}])
    with pytest.raises(CommandError, match="gave up after 45 minutes") as raised:
        stack.restore()
    assert stack.messages.count("  i-1 is not ready: connection refused") == 1
    assert "  Controller: the members are restoring the snapshot" in stack.messages
    assert str(raised.value).endswith("To watch it: etcd-aws status orders")


@pytest.mark.parametrize("after", [{"state": "retired", "generation": 2}, {"state": "restoring", "generation": 3}])
def test_a_cluster_that_does_not_form_is_an_error_with_undo_instructions(stack, after):
    stack.next_records = iter([{"state": "restoring", "generation": 2}, after])
    with pytest.raises(CommandError, match=r"(?s)did not form.*To go back to the data from before this restore"):
        stack.restore()


# The command's own final snapshot


def test_new_instances_have_no_data_to_save(stack):
    stack.record, stack.lifecycle = {"state": "new", "generation": 1}, "Pending:Wait"
    assert stack.restore() == "backup"
    assert not stack.request["replaced"]


def test_a_survivor_is_inspected_too_if_the_quorum_is_lost_during_the_prompt(stack):
    stack.final_snapshot, stack.inspection_by_version["replaced"] = SURVIVOR, {"problem": "it is damaged"}
    assert stack.refuses("it is damaged", force=True)


def test_the_writes_of_a_quorum_that_returns_during_the_second_prompt_are_not_rolled_back(stack, monkeypatch):
    states = iter([SURVIVOR, SURVIVOR | {"revision": 10}])

    def change_cluster(_question):
        stack.final_snapshot = next(states)
        return "orders"

    monkeypatch.setattr("builtins.input", change_cluster)
    assert stack.refuses("revision 10 instead of 9", ask=True)


# The backup function of an old stack


def test_the_function_of_an_earlier_release_is_understood(stack):
    stack.functions.release = "0.2.0"
    assert stack.refuses("this stack cannot restore a revision", "revision=9")
    assert stack.restore("2026-01-17 03:14 UTC") == "backup"
    assert "  Skipped:  All checks except the checksum, because this stack's release is too old." in stack.messages


@pytest.mark.parametrize(("verdict", "is_said"), [({}, True), ({"has_corrupt_alarm": False}, False)])
def test_restore_reports_if_the_stack_is_too_old_to_check_for_the_alarm(stack, verdict, is_said):
    stack.functions.add_keys(InspectSnapshot, **verdict)
    stack.restore()
    note = "  Skipped:  The check for a CORRUPT alarm in the snapshot, because this stack's release is too old."
    assert (note in stack.messages) == is_said

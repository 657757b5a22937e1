"""How ``etcd-aws restore`` resizes the group of a stack of 0.4.0, and waits for the new cluster."""

import pytest
from botocore.exceptions import ClientError

from etcd_aws.errors import CommandError
from tests.fakes.fake_functions import STATUS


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

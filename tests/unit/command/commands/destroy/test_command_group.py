"""``destroy`` empties the group that its stack has created, and finishes if that group is gone."""

import pytest

from etcd_aws.client.deployment import STACK_TAG
from etcd_aws.commands.destroy.command import DestroyCommand
from etcd_aws.commands.destroy.final_data import FinalData
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_session import FakeSession

STACK_ID = "arn"
TERMINATE_HOOK = {
    "LifecycleHookName": "etcd-terminate",
    "LifecycleTransition": "autoscaling:EC2_INSTANCE_TERMINATING",
    "DefaultResult": "ABANDON",
}
CHANGES = {"DeleteStack", "UpdateAutoScalingGroup", "DeleteLifecycleHook", "TerminateInstanceInAutoScalingGroup"}


def group_of(stack_id):
    return {
        "AutoScalingGroupName": "orders",
        "Instances": [{"InstanceId": "i-1", "LifecycleState": "InService"}],
        "SuspendedProcesses": [],
        "Tags": [{"Key": STACK_TAG, "Value": stack_id}],
    }


class Stack:
    """A stack whose deletion takes two polls, and removes the group at the second.

    Attributes:
        groups: The groups that have the cluster's name.
        changes: The last request of each operation that changes something.
        saved_groups: The groups whose data the command has saved.
    """

    def __init__(self, monkeypatch):
        self.groups = [group_of(STACK_ID)]
        self.changes = {}
        self.saved_groups = []
        self.messages = []
        self._statuses_of_deletion = iter(["DELETE_IN_PROGRESS", "DELETE_COMPLETE"])
        monkeypatch.setattr(FinalData, "save", lambda _, group: self.saved_groups.append(group))

    def destroy(self, *, ask=False):
        DestroyCommand(FakeSession(self._respond), "orders", ask=ask, say=self.messages.append, clock=FakeClock()).run()

    def _respond(self, operation, request):
        if operation.name in CHANGES:
            self.changes[operation.name] = request
            return {}
        if operation.name == "DescribeStacks":
            return {"Stacks": [{"StackId": STACK_ID, "StackStatus": self._next_status()}]}

        responses = {
            "ListStackResources": {"StackResourceSummaries": []},
            "DescribeAutoScalingGroups": {"AutoScalingGroups": self.groups},
            "DescribeLifecycleHooks": {"LifecycleHooks": [TERMINATE_HOOK]},
        }
        return responses[operation.name]

    def _next_status(self):
        if "DeleteStack" not in self.changes:
            return "CREATE_COMPLETE"
        self.groups = []
        return next(self._statuses_of_deletion)


@pytest.fixture
def stack(monkeypatch):
    return Stack(monkeypatch)


def test_the_stacks_group_is_saved_and_emptied_and_the_wait_outlasts_it(stack):
    stack.destroy()

    assert stack.saved_groups == [group_of(STACK_ID)]
    assert stack.changes["UpdateAutoScalingGroup"] == {
        "AutoScalingGroupName": "orders",
        "MinSize": 0,
        "DesiredCapacity": 0,
        "InstanceLifecyclePolicy": {"RetentionTriggers": {"TerminateHookAbandon": "terminate"}},
    }
    assert stack.changes["TerminateInstanceInAutoScalingGroup"]["InstanceId"] == "i-1"
    assert stack.messages[-3:-1] == ["Deleting, instances left: 1", "Deleting"]
    assert stack.messages[-1].endswith(" is deleted.")


@pytest.mark.parametrize("groups", [[], [group_of("another stack")]], ids=["no group", "another stack's group"])
def test_without_a_group_of_its_own_only_the_stack_is_deleted(stack, groups):
    stack.groups = groups

    stack.destroy()

    assert list(stack.changes) == ["DeleteStack"]
    assert not stack.saved_groups


def test_the_stack_is_deleted_if_its_group_disappears_during_the_prompt(stack, monkeypatch):
    def delete_group_and_confirm(_question):
        stack.groups = []
        return "orders"

    monkeypatch.setattr("builtins.input", delete_group_and_confirm)

    stack.destroy(ask=True)

    assert "It terminates these instances: i-1" in stack.messages
    assert list(stack.changes) == ["DeleteStack"]
    assert not stack.saved_groups

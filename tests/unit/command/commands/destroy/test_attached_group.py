"""``destroy`` asks again before it deletes lifecycle hooks that an attached group still needs."""

from base64 import b64encode

import pytest
from botocore.exceptions import ReadTimeoutError

from etcd_aws.__main__ import main
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_session import FakeSession, aws_error

NAME = "legacy"
DENIED = aws_error("AccessDenied", 403)
AT_REST = ["InService"] * 3


class AttachedStack:
    """The stack of an attached group of three.

    Attributes:
        refreshes: The statuses of the group's instance refreshes, or the error with which AWS responds.
        states: The lifecycle states of the group's instances. None if the group is deleted.
        user_data: That of the group's launch template, or the error with which AWS responds.
        answers: What the operator types at each prompt.
    """

    def __init__(self, monkeypatch, capsys):
        self.refreshes = ["Successful", "Cancelled", "Failed", "RollbackSuccessful", "RollbackFailed"]
        self.states = AT_REST
        self.hook_status = "CREATE_COMPLETE"
        self.user_data = b"#!/bin/bash\nsystemctl start etcd\n"
        self.answers = []
        self.is_deleted = False
        self._capsys = capsys
        monkeypatch.setattr("boto3.session.Session", lambda **_: FakeSession(self._respond))
        monkeypatch.setattr("builtins.input", lambda _: self.answers.pop(0))
        monkeypatch.setattr("time.sleep", lambda _: None)

    def destroy(self, *flags):
        """Run the command, and return all its output."""
        exit_code = main(["destroy", NAME, *flags], FakeClock())
        assert exit_code == (0 if self.is_deleted else 2)
        assert self.answers == []
        return "".join(self._capsys.readouterr())

    def _respond(self, operation, _request):
        if operation.name == "DeleteStack":
            self.is_deleted = True
            return {}
        if operation.name == "DescribeInstanceRefreshes":
            if isinstance(self.refreshes, Exception):
                raise self.refreshes
            return {"InstanceRefreshes": [{"Status": status} for status in self.refreshes]}
        if operation.name == "DescribeLaunchTemplateVersions":
            if isinstance(self.user_data, Exception):
                raise self.user_data
            data = {"UserData": b64encode(self.user_data).decode()}
            return {"LaunchTemplateVersions": [{"LaunchTemplateData": data}]}

        stack_status = "DELETE_COMPLETE" if self.is_deleted else "CREATE_COMPLETE"
        hook = {
            "LogicalResourceId": "HooksLaunch",
            "PhysicalResourceId": "etcd-launch",
            "ResourceType": "AWS::AutoScaling::LifecycleHook",
            "ResourceStatus": self.hook_status,
        }
        responses = {
            "DescribeStacks": {"Stacks": [{"StackId": "arn", "StackStatus": stack_status}]},
            "ListStackResources": {"StackResourceSummaries": [hook]},
            "DescribeAutoScalingGroups": {"AutoScalingGroups": self._groups()},
            "GetCallerIdentity": {"Account": "111122223333"},
        }
        return responses[operation.name]

    def _groups(self):
        if self.states is None:
            return []
        instances = [{"InstanceId": f"i-{number}", "LifecycleState": state} for number, state in enumerate(self.states)]
        template = {"LaunchTemplateId": "lt-0123456789abcdef0", "Version": "$Latest"}
        group = {"AutoScalingGroupName": NAME, "DesiredCapacity": 3, "LaunchTemplate": template, "Tags": []}
        return [group | {"Instances": instances}]


@pytest.fixture
def stack(monkeypatch, capsys):
    return AttachedStack(monkeypatch, capsys)


CANCEL = f"cancel-instance-refresh --auto-scaling-group-name {NAME}"
RISKS = {
    **{status: ([status], AT_REST, CANCEL) for status in ("Pending", "InProgress", "Baking", "RollbackInProgress")},
    "Cancelling": (["Cancelling"], [*AT_REST, "Pending:Wait"], "let the cancellation end"),
    "launch hook": ([], [*AT_REST, "Pending:Wait"], "(i-3 Pending:Wait)"),
    "held at size 0": ([], ["Terminating:Wait"], "(i-0 Terminating:Wait)"),
    "draining before its hook": ([], ["Terminating"], "(i-0 Terminating)"),
    "denied, at a hook": (DENIED, [*AT_REST, "Pending:Wait"], "(i-3 Pending:Wait)"),
    "denied, launching": (DENIED, [*AT_REST, "Pending"], CANCEL),
    "denied, terminating": (DENIED, [*AT_REST, "Terminating:Proceed"], CANCEL),
    "denied, extra instance": (DENIED, [*AT_REST, "InService"], CANCEL),
    "throttled": (aws_error("Throttling", 400), AT_REST, "unknown whether an instance refresh is running"),
    "timeout": (ReadTimeoutError(endpoint_url="aws"), AT_REST, "unknown whether an instance refresh is running"),
}
"""The group's refreshes and instances, and a part of the command's warning."""


@pytest.mark.parametrize(("refreshes", "states", "warning"), RISKS.values(), ids=RISKS)
def test_yes_alone_deletes_no_hook_that_the_group_needs_but_force_does(stack, refreshes, states, warning):
    stack.refreshes = refreshes
    stack.states = states

    output = stack.destroy("--yes")

    assert not stack.is_deleted
    assert warning in output
    assert "add --force" in output

    stack.destroy("--yes", "--force")
    assert stack.is_deleted


@pytest.mark.parametrize("flags", [(), ("--force",)])
@pytest.mark.parametrize(("second_answer", "is_deleted"), [(NAME, True), ("no", False)])
def test_without_yes_the_operator_gets_the_remedy_and_a_second_question(stack, flags, second_answer, is_deleted):
    stack.refreshes = ["InProgress"]
    stack.answers = [NAME, second_answer]

    assert CANCEL in stack.destroy(*flags)
    assert stack.is_deleted == is_deleted


@pytest.mark.parametrize(
    "states", [AT_REST, [], [*AT_REST, "Standby", "Terminating:Retained", "Terminating:Proceed"], None]
)
def test_a_group_that_is_at_rest_or_deleted_needs_one_confirmation(stack, states):
    stack.states = states
    stack.answers = [NAME]

    stack.destroy()

    assert stack.is_deleted


def test_a_role_that_may_not_list_refreshes_is_warned_and_deletes_a_stack_at_rest(stack):
    stack.refreshes = DENIED

    assert "without autoscaling:DescribeInstanceRefreshes" in stack.destroy("--yes")
    assert stack.is_deleted


def test_a_deletion_that_has_already_removed_the_hooks_is_finished_without_force(stack):
    stack.refreshes = ["InProgress"]
    stack.hook_status = "DELETE_COMPLETE"

    stack.destroy("--yes")

    assert stack.is_deleted


def test_yes_alone_gives_back_no_group_whose_new_instances_run_the_agent(stack):
    stack.user_data = b"""#!/bin/bash
echo ExecStartPre=+/usr/bin/python3 /usr/local/lib/etcd-aws-cluster/etcd-aws-agent.pyz >> 99-agent.conf
"""

    assert "docs/attach.md#give-the-group-back" in stack.destroy("--yes")
    assert not stack.is_deleted

    stack.destroy("--yes", "--force")
    assert stack.is_deleted


def test_a_role_that_may_not_read_the_user_data_can_still_destroy(stack):
    stack.user_data = DENIED
    stack.destroy("--yes")
    assert stack.is_deleted

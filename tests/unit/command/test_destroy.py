"""When ``etcd-aws destroy`` has to save data first. The rest is tested in the lab."""

from __future__ import annotations

import json
from unittest.mock import Mock

import pytest

from etcd_aws.client.functions import Function
from etcd_aws.commands.destroy import DestroyCommand
from etcd_aws.errors import CommandError
from tests.unit.aws.stubs import ARN, SESSION, asg, asg_instance, scripted


@pytest.mark.parametrize(
    ("instance", "record", "has_data"),
    [
        ("InService", None, True),  # the record is not read
        ("Terminating:Retained", None, True),
        ("Terminating:Wait", {"group_arn": ARN, "state": "existing"}, True),
        ("Terminating:Wait", {"group_arn": ARN, "state": "retired"}, False),
        ("Pending:Wait", {"group_arn": ARN, "state": "new"}, False),
        ("Pending:Wait", {"group_arn": "another", "state": "existing"}, False),
        ("Pending:Wait", "damaged", True),
    ],
)
def test_an_instance_that_has_served_has_data_whatever_the_record_says(
    monkeypatch: pytest.MonkeyPatch, instance: str, record: object, *, has_data: bool
) -> None:
    ssm = SESSION.client("ssm")
    with scripted(ssm) as stub:
        if record:
            stub.add_response("get_parameter", {"Parameter": {"Value": json.dumps(record)}})
        destroy = DestroyCommand(SESSION, "orders")
        monkeypatch.setattr(destroy, "_ssm", ssm)
        (group,) = asg(asg_instance("i-1", instance))["AutoScalingGroups"]
        assert destroy._may_have_data(group) == has_data


def test_the_stack_is_not_deleted_if_the_data_cannot_be_saved(monkeypatch):
    (group,) = asg(asg_instance("i-1", "InService"))["AutoScalingGroups"]
    destroy, delete = DestroyCommand(SESSION, "orders", ask=False, say=Mock()), Mock()
    monkeypatch.setattr(destroy, "_find_stack", lambda: {"StackId": "arn"})
    monkeypatch.setattr(destroy, "_group", lambda _: group)
    monkeypatch.setattr(destroy, "_explain", Mock())
    monkeypatch.setattr(destroy, "_delete", delete)
    monkeypatch.setattr(Function, "invoke", Mock(side_effect=CommandError("the cluster has no quorum")))

    with pytest.raises(CommandError, match="nothing was changed"):
        destroy.run()

    delete.assert_not_called()

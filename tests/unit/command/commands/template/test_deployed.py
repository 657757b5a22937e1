"""``etcd-aws template`` updates only a stack that it has created."""

import pytest

from etcd_aws.commands.template.deployed import Deployed
from etcd_aws.errors import CommandError
from tests.fakes.fake_session import ScriptedSession


def test_a_stack_with_other_resources_is_not_taken_over(aws: ScriptedSession) -> None:
    stack = {"StackName": "Shop", "CreationTime": "2026-12-17", "StackStatus": "CREATE_COMPLETE"}
    aws["cloudformation"].add_response("describe_stacks", {"Stacks": [stack]})
    aws["cloudformation"].add_response("get_template", {"TemplateBody": '{"Resources": {}}'})
    with pytest.raises(CommandError, match="Shop already exists, and is not dedicated"):
        Deployed(aws, "Shop")

"""What a maintenance window needs of AWS: a stack's service role, and EventBridge Scheduler's call of UpdateStack.

Only one-time schedules make the call, because a test would otherwise depend on the time of day.
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import json
import logging
import os
import re
from typing import TYPE_CHECKING, Any, Final

import boto3.session
from botocore.exceptions import ClientError
from ministack.services import eventbridge
from ministack.services.cloudformation import handlers

if TYPE_CHECKING:
    from collections.abc import Callable

_TARGET: Final = "arn:aws:scheduler:::aws-sdk:cloudformation:updateStack"
_roles: dict[str, str] = {}


def install() -> None:
    """Put both into MiniStack."""
    actions = handlers._ACTION_HANDLERS
    for name in ("CreateStack", "UpdateStack", "CreateChangeSet"):
        actions[name] = _noting_role(actions[name])
    describe, invoke = actions["DescribeStacks"], eventbridge._invoke_target

    def with_role(found: re.Match[str]) -> str:
        return f"{found[0]}<RoleARN>{_roles[found[1]]}</RoleARN>" if found[1] in _roles else found[0]

    def describe_stacks(parameters: dict[str, Any]) -> Any:  # noqa: ANN401  # MiniStack's answer
        code, headers, body = describe(parameters)
        return code, headers, re.sub("<StackName>([^<]+)</StackName>", with_role, body.decode()).encode()

    def invoke_target(target: dict[str, Any], event: object, source: dict[str, Any], *more: Any, **named: Any) -> Any:  # noqa: ANN401
        if target.get("Arn") != _TARGET:
            return invoke(target, event, source, *more, **named)
        return _update_stack(target) if source["ScheduleExpression"].startswith("at(") else None

    actions["DescribeStacks"], eventbridge._invoke_target = describe_stacks, invoke_target


def _noting_role(action: Callable[[dict[str, Any]], Any]) -> Callable[[dict[str, Any]], Any]:
    def note(parameters: dict[str, Any]) -> Any:  # noqa: ANN401  # MiniStack's answer
        if role := handlers._p(parameters, "RoleARN"):
            _roles[handlers._p(parameters, "StackName")] = role
        return action(parameters)

    return note


def _update_stack(target: dict[str, Any]) -> None:
    """Call this local AWS. tests/infra checks what the schedule's role may do."""
    session = boto3.session.Session(region_name=os.environ["MINISTACK_REGION"])
    stacks = session.client("cloudformation", endpoint_url=f"http://127.0.0.1:{os.environ['GATEWAY_PORT']}")
    try:
        stacks.update_stack(**json.loads(target["Input"]))
    except ClientError as error:  # such as "No updates are to be performed"
        logging.getLogger("scheduler").warning("UpdateStack: %s", error)

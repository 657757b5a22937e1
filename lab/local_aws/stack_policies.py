"""Rolls back an update that removes a resource which the stack policy protects. MiniStack only stores the policy.

The rules: https://docs.aws.amazon.com/AWSCloudFormation/latest/UserGuide/protect-stack-resources.html
Only ``Update:Delete`` is enforced, and statements can have no ``Condition``, ``NotAction`` or ``NotResource``.
``make acceptance ARGS=--first`` asks whether AWS also refuses before it has deleted anything.
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import json
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from ministack.services.cloudformation import _stacks, changesets, handlers

from . import exports

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


def install() -> None:
    """Put the rule into MiniStack's CloudFormation."""
    for module in (changesets, handlers):
        module._deploy_stack_async = _refusing_denied_removals(module._deploy_stack_async)


def _refusing_denied_removals(deploy: Callable[..., Awaitable[None]]) -> Callable[..., Awaitable[None]]:
    async def deploy_stack(name: str, stack_id: str, template: dict[str, Any], *more: Any, **options: Any) -> None:
        previous_stack = options.get("previous_stack")
        if previous_stack and (policy := _stacks[name].get("_stack_policy")):
            removed = previous_stack["_resources"].keys() - template["Resources"].keys()
            if denied := sorted(logical_id for logical_id in removed if not _may_delete(policy, logical_id)):
                reason = f"Action denied by stack policy: Update:Delete of {', '.join(denied)}"
                exports._roll_back(name, previous_stack, reason)
                return

        await deploy(name, stack_id, template, *more, **options)

    return deploy_stack


def _may_delete(policy: str, logical_id: str) -> bool:
    """Whether a statement allows the deletion, and none denies it."""
    resource = f"LogicalResourceId/{logical_id}"
    effects = {
        statement["Effect"]
        for statement in json.loads(policy)["Statement"]
        if _matches("Update:Delete", statement["Action"]) and _matches(resource, statement["Resource"])
    }
    return effects == {"Allow"}


def _matches(value: str, patterns: str | list[str]) -> bool:
    if isinstance(patterns, str):
        patterns = [patterns]
    return any(fnmatchcase(value, pattern) for pattern in patterns)

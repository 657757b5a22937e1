"""CloudFormation removes a resource from its stack if an update fails to delete it. MiniStack keeps it there.

The resource itself continues to exist, and no longer blocks the deletion of the stack:
https://docs.aws.amazon.com/AWSCloudFormation/latest/UserGuide/using-cfn-updating-stacks-monitor-stack.html
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import Any

from ministack.services.cloudformation import _stacks, stacks


def install() -> None:
    """Put the rule into MiniStack's CloudFormation."""
    add_event = stacks._add_event

    def add_event_after_cleanup(
        stack_id: str, stack_name: str, logical_id: str, resource_type: str, status: str, *more: Any, **named: Any
    ) -> None:
        if logical_id == stack_name and status == "UPDATE_COMPLETE":
            _remove_undeleted_resources(_stacks[stack_name])
        add_event(stack_id, stack_name, logical_id, resource_type, status, *more, **named)

    stacks._add_event = add_event_after_cleanup


def _remove_undeleted_resources(stack: dict[str, Any]) -> None:
    stack["_resources"] = {
        logical_id: resource
        for logical_id, resource in stack["_resources"].items()
        if resource.get("ResourceStatus") != "DELETE_FAILED"
    }

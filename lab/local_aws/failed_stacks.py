"""Lists the resources of a stack whose creation has failed, which MiniStack forgets.

CloudFormation keeps listing them after the rollback. One that was never created has no physical id:
https://github.com/o3de/o3de/pull/1528
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import Any, Final
from xml.sax.saxutils import escape

from ministack.services.cloudformation import _stack_events, handlers

_FAILED_CREATION: Final = frozenset({"CREATE_FAILED", "ROLLBACK_IN_PROGRESS", "ROLLBACK_FAILED", "ROLLBACK_COMPLETE"})
_FIELDS: Final = ("LogicalResourceId", "PhysicalResourceId", "ResourceType", "ResourceStatus", "ResourceStatusReason")


def install() -> None:
    """Put the listing into MiniStack's CloudFormation."""
    list_existing = handlers._ACTION_HANDLERS["ListStackResources"]

    def list_resources(parameters: dict[str, Any]) -> object:
        stack = handlers._resolve_stack(handlers._p(parameters, "StackName"))
        if not stack or stack["StackStatus"] not in _FAILED_CREATION:
            return list_existing(parameters)

        last_events = {event["LogicalResourceId"]: event for event in _stack_events[stack["StackId"]]}
        del last_events[stack["StackName"]]
        members = "".join(_summary(event, stack["StackStatus"]) for event in last_events.values())
        summaries = f"<StackResourceSummaries>{members}</StackResourceSummaries>"
        result = f"<ListStackResourcesResult>{summaries}</ListStackResourcesResult>"
        return handlers._xml(200, "ListStackResourcesResponse", result)

    handlers._ACTION_HANDLERS["ListStackResources"] = list_resources


def _summary(last_event: dict[str, str], stack_status: str) -> str:
    fields = {name: last_event[name] for name in _FIELDS} | {"LastUpdatedTimestamp": last_event["Timestamp"]}
    if stack_status == "ROLLBACK_COMPLETE" and fields["ResourceStatus"] == "CREATE_FAILED":
        fields |= {"ResourceStatus": "DELETE_COMPLETE", "ResourceStatusReason": ""}
    elements = "".join(f"<{name}>{escape(value)}</{name}>" for name, value in fields.items() if value)
    return f"<member>{elements}</member>"

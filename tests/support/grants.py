"""What roles are granted, compared with what they did."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

_FREE = {"sts:GetCallerIdentity"}  # nobody needs a grant for it, says the API's reference

_POLLER = "Lambda's poller calls it, with the function's role"
_INTERFACES = "Lambda calls it, to put the function into its subnets"
_LOGS = "Lambda calls it, to write the function's log"
_SSM_AGENT = "the Systems Manager agent calls it, and the lab's hosts have none"

UNSEEN: Mapping[str, str] = {
    "ec2:AssignPrivateIpAddresses": _INTERFACES,
    "ec2:CreateNetworkInterface": _INTERFACES,
    "ec2:DeleteNetworkInterface": _INTERFACES,
    "ec2:DescribeNetworkInterfaces": _INTERFACES,
    "ec2:DescribeSubnets": _INTERFACES,
    "ec2:UnassignPrivateIpAddresses": _INTERFACES,
    "logs:CreateLogStream": _LOGS,
    "logs:PutLogEvents": _LOGS,
    "sqs:ChangeMessageVisibility": _POLLER,
    "sqs:DeleteMessage": _POLLER,
    "sqs:GetQueueAttributes": _POLLER,
    "sqs:GetQueueUrl": _POLLER,
    "sqs:ReceiveMessage": _POLLER,
    "ssm:UpdateInstanceInformation": _SSM_AGENT,
    "ssmmessages:CreateControlChannel": _SSM_AGENT,
    "ssmmessages:CreateDataChannel": _SSM_AGENT,
    "ssmmessages:OpenControlChannel": _SSM_AGENT,
    "ssmmessages:OpenDataChannel": _SSM_AGENT,
}
"""Actions that no run of the lab shows, for AWS's own side calls them, with who does and why."""


@dataclass(frozen=True, order=True)
class Grant:
    """One action on one resource, which may hold ``*``, that a role is granted.

    Attributes:
        role: its logical id.
    """

    role: str
    action: str
    resource: str

    def covers(self, call: Mapping[str, Any]) -> bool:
        """Whether a recorded call is one that this grants; its ``role`` is a logical id, too."""
        if (call["role"], call["action"]) != (self.role, self.action):
            return False
        # A call on a group of any id was recorded with a star in the id's place.
        return fnmatchcase(call["resource"], self.resource)


def grants_of(role: str, document: Mapping[str, Any]) -> Iterator[Grant]:
    """Yield what a policy document grants; one that denies grants nothing."""
    for statement in as_list(document["Statement"]):
        if statement["Effect"] == "Allow":
            for action in as_list(statement["Action"]):
                for resource in as_list(statement["Resource"]):
                    yield Grant(role, action, resource)


def unused(grants: Iterable[Grant], calls: Iterable[Mapping[str, Any]]) -> list[Grant]:
    """Return what was granted and never called, but for :data:`UNSEEN`."""
    made = [call for call in calls if call["allowed"]]
    return sorted(g for g in grants if g.action not in UNSEEN and not any(g.covers(call) for call in made))


def not_granted(grants: Iterable[Grant], calls: Iterable[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the calls that were refused, or let through by something else than these grants."""
    known = list(grants)
    return [
        call
        for call in calls
        if not call["allowed"] or not (call["action"] in _FREE or any(g.covers(call) for g in known))
    ]


def as_list(value: Any) -> list[Any]:
    """Return a policy's element as a list. IAM accepts a single value in place of a list."""
    return value if isinstance(value, list) else [value]

"""Compares the permissions that roles are granted with the calls that the lab has recorded."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

_NEED_NO_GRANT = {"sts:GetCallerIdentity"}

_POLLER = "Lambda's poller calls it, with the function's role"
_INTERFACES = "Lambda calls it, to put the function into its subnets"
_LOGS = "Lambda calls it, to write the function's log"
_SSM_AGENT = "the Systems Manager agent calls it, and the lab's hosts have none"

CALLED_BY_AWS: Mapping[str, str] = {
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
"""Actions that AWS calls on our behalf, so the lab never records them. Each value names the caller."""


@dataclass(frozen=True, order=True)
class Grant:
    """A role's permission for one action on one resource.

    Attributes:
        role: The role's logical id.
        resource: An ARN, which may contain wildcards.
    """

    role: str
    action: str
    resource: str

    def covers(self, call: Mapping[str, Any]) -> bool:
        """Whether this grant permits a recorded call. The call's ``role`` must be a logical id too."""
        if (call["role"], call["action"]) != (self.role, self.action):
            return False
        # The lab records a call on an Auto Scaling group with * in place of the group's id.
        return fnmatchcase(call["resource"], self.resource)


def grants_of(role: str, document: Mapping[str, Any]) -> Iterator[Grant]:
    """Yield the grants of a policy document. Deny statements are ignored."""
    for statement in as_list(document["Statement"]):
        if statement["Effect"] == "Allow":
            for action in as_list(statement["Action"]):
                for resource in as_list(statement["Resource"]):
                    yield Grant(role, action, resource)


def unused(grants: Iterable[Grant], calls: Iterable[Mapping[str, Any]]) -> list[Grant]:
    """Return the grants that no call has used, except those for the actions in :data:`CALLED_BY_AWS`."""
    allowed_calls = [call for call in calls if call["allowed"]]
    observable = (grant for grant in grants if grant.action not in CALLED_BY_AWS)
    return sorted(grant for grant in observable if not any(map(grant.covers, allowed_calls)))


def not_granted(grants: Iterable[Grant], calls: Iterable[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the calls that were denied, or that were allowed by something other than these grants."""
    grants = list(grants)

    def is_granted(call: Mapping[str, Any]) -> bool:
        return call["action"] in _NEED_NO_GRANT or any(grant.covers(call) for grant in grants)

    return [call for call in calls if not call["allowed"] or not is_granted(call)]


def as_list(value: Any) -> list[Any]:
    """Return a policy's element as a list. IAM accepts a single value in place of a list."""
    return value if isinstance(value, list) else [value]

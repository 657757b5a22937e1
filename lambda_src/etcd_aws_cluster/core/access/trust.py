"""Checks the trust policy of the members' IAM role."""

from collections.abc import Mapping
from typing import Any

_EC2_SERVICES = {"ec2.amazonaws.com", "ec2.amazonaws.com.cn"}


def only_ec2_may_assume(trust_policy: Mapping[str, Any]) -> bool:
    """Whether only EC2 can assume a role.

    Any other principal could pose as an instance, by choosing the instance's ID as its session name.
    """
    statements = trust_policy["Statement"]
    if not isinstance(statements, list):
        statements = [statements]

    for statement in statements:
        is_for_ec2 = _is_only_ec2(statement.get("Principal"))
        if statement["Effect"] == "Allow" and not is_for_ec2:
            return False
    return True


def _is_only_ec2(principal: object) -> bool:
    """Whether a statement's ``Principal`` names the EC2 service and nothing else."""
    if not isinstance(principal, dict) or len(principal) != 1:
        return False

    services = principal.get("Service") or ()
    if isinstance(services, str):
        services = [services]
    return bool(services) and set(services) <= _EC2_SERVICES

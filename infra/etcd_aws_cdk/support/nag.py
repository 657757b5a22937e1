"""Accepts cdk-nag findings, each only for the resource that has it."""

from typing import Any

import aws_cdk as cdk
from constructs import IConstruct

_WILDCARD_RULE = "IAM5"


def acknowledge(construct: IConstruct, rule: str, reason: str) -> None:
    """Suppress one cdk-nag rule, such as ``AS3``, for one construct. Other findings still fail the synthesis."""
    owner = construct
    if rule.startswith(_WILDCARD_RULE):  # cdk-nag reports a role's wildcards on its policy
        owner = construct.node.try_find_child("DefaultPolicy") or construct

    resource = owner.node.default_child or owner
    cdk.Validations.of(resource).acknowledge(
        cdk.Acknowledgment(id=f"AwsSolutions::AwsSolutions-{rule}", reason=reason),
    )


def acknowledge_wildcard(role: IConstruct, resource: str, reason: str) -> None:
    """Suppress cdk-nag's finding for one wildcard ARN in a role's policy. The ARN may contain CDK tokens."""
    resolved = cdk.Stack.of(role).resolve(resource)
    # An ARN with tokens resolves to {"Fn::Join": [separator, parts]}.
    parts = [resolved] if isinstance(resolved, str) else resolved["Fn::Join"][1]
    arn = "".join(_as_substitution(part) for part in parts)

    # cdk-nag writes a value that is not known yet as <Name>.
    arn_in_finding = arn.replace("${", "<").replace("}", ">")
    acknowledge(role, f"{_WILDCARD_RULE}[Resource::{arn_in_finding}]", reason)


def _as_substitution(part: str | dict[str, Any]) -> str:
    """Return one part of an ``Fn::Join`` as a string in which references have the form ``${Name}``."""
    if isinstance(part, str):
        return part
    if part.get("Fn::Sub"):
        return str(part["Fn::Sub"])

    name = part["Ref"] if "Ref" in part else ".".join(part["Fn::GetAtt"])
    return "${" + str(name) + "}"

"""Accepts cdk-nag findings, each only for the resource that has it."""

import json

import aws_cdk as cdk
from constructs import IConstruct

from .synthesis import at_synthesis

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
    stack = cdk.Stack.of(role)
    arn = _as_in_finding(stack.resolve(resource))
    _acknowledge_arn(role, arn, reason)

    def acknowledge_final_arn() -> None:
        """The ARN changes if it refers to another stack, because CDK replaces that reference with an import."""
        final_arn = _as_in_finding(stack.resolve(resource))
        if final_arn != arn:
            _acknowledge_arn(role, final_arn, reason)

    if cdk.Token.is_unresolved(resource):
        at_synthesis(role, acknowledge_final_arn)


def _acknowledge_arn(role: IConstruct, arn: str, reason: str) -> None:
    # cdk-nag writes a dynamic reference as {{resolve:...>>, and CDK refuses a rule's id with unmatched braces.
    if arn.count("{") == arn.count("}"):
        acknowledge(role, f"{_WILDCARD_RULE}[Resource::{arn}]", reason)


def _as_in_finding(expression: object) -> str:
    """Return a CloudFormation expression as cdk-nag writes it in a finding, where a reference is ``<Name>``."""
    match expression:
        case str():
            return expression.replace("${", "<").replace("}", ">")
        case {"Fn::Join": [str(separator), list(parts)]}:
            return separator.join(_as_in_finding(part) for part in parts)
        case {"Fn::Sub": operand} | {"Fn::ImportValue": operand}:
            return _as_in_finding(operand)
        case {"Fn::GetAtt": [resource, attribute]}:
            return f"<{resource}.{attribute}>"
        case {"Ref": name}:
            return f"<{name}>"
        case _:
            return json.dumps(expression, separators=(",", ":"))

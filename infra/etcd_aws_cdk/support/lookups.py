"""Recognizes the placeholders of CDK's lookups.

A lookup returns a placeholder while its result is missing from cdk.context.json. The CDK CLI then looks up the value,
and runs the app again. An app that refuses the placeholder never gets the real value.
https://docs.aws.amazon.com/cdk/v2/guide/context.html

CDK's list of pending lookups is private, so the placeholders are recognized by their values.
"""

from aws_cdk import Fn
from aws_cdk import aws_iam as iam

PLACEHOLDER_IDS = {"ami_id": "ami-1234", "dns_zone_id": "DUMMY", "vpc_id": "vpc-12345"}
"""By setting, the id of a construct whose lookup is pending. A KMS key's placeholder is a valid id."""


def has_pending_parameter(value: object) -> bool:
    """Return whether a value contains the placeholder for an SSM parameter."""
    return isinstance(value, str) and "dummy-value-for-" in value


def is_pending_role(role: iam.IRole) -> bool:
    """Return whether CDK has yet to look up a role, or the SSM parameter with its name."""
    return role.role_arn.endswith(":role/DUMMY_ARN") or has_pending_parameter(role.role_arn)


def as_token(placeholder: str) -> str:
    """Return a new token for a placeholder, which CDK's constructs would otherwise refuse as an ARN or a name."""
    return Fn.sub(placeholder)

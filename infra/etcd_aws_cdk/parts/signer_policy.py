"""Estimates the size of the signer's resource policy, which has one statement for each client's role."""

import json

from aws_cdk import Stack, Token
from aws_cdk import aws_lambda as lambda_

from etcd_aws_cluster.api.names import signer_name

MAX_POLICY_BYTES = 20 * 1024
"""https://docs.aws.amazon.com/lambda/latest/dg/gettingstarted-limits.html"""
_MAX_STATEMENT_ID_LENGTH = 100
_RANDOM_SUFFIX = "x" * 12
"""CloudFormation names a statement STACK-LOGICALID-SUFFIX, and a role without a name likewise."""
_SHORT_REGION = "us-east-1"
_ACCOUNT = "0" * 12


def statement_bytes(permission: lambda_.CfnPermission, cluster_name: str, role_name: str) -> int:
    """Return how much a role's permission adds to the policy, in the form in which Lambda stores it.

    What only the deployment knows counts as short, so that no stack is refused that AWS would accept.
    """
    stack = Stack.of(permission)
    stack_name = _known(stack.stack_name, otherwise="")
    statement_id = f"{stack_name}-{stack.get_logical_id(permission)}-{_RANDOM_SUFFIX}"
    region = _known(stack.region, otherwise=_SHORT_REGION)
    statement = {
        "Sid": statement_id[:_MAX_STATEMENT_ID_LENGTH],
        "Effect": "Allow",
        "Principal": {"AWS": f"arn:aws:iam::{_ACCOUNT}:role/{_known(role_name, otherwise=_RANDOM_SUFFIX)}"},
        "Action": "lambda:InvokeFunction",
        "Resource": f"arn:aws:lambda:{region}:{_ACCOUNT}:function:{signer_name(cluster_name)}",
    }
    return len(json.dumps(statement, separators=(",", ":"))) + len(",")


def _known(value: str, *, otherwise: str) -> str:
    return otherwise if Token.is_unresolved(value) else value

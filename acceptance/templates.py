"""The parts that several of the acceptance test's CloudFormation templates share."""

from collections.abc import Mapping
from typing import Any

ACCOUNT_PRINCIPAL = {"AWS": {"Fn::Sub": "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}}
LAMBDA_PRINCIPAL = {"Service": "lambda.amazonaws.com"}
VPC_ACCESS_POLICY = {"Fn::Sub": "arn:${AWS::Partition}:iam::aws:policy/service-role/AWSLambdaVPCAccessExecutionRole"}


def iam_role(principal: Mapping[str, Any], **properties: object) -> dict[str, Any]:
    """Return the resource for a role that this principal may assume."""
    statement = {"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"}
    trust_policy = {"Version": "2012-10-17", "Statement": [statement]}
    return {"Type": "AWS::IAM::Role", "Properties": {"AssumeRolePolicyDocument": trust_policy, **properties}}

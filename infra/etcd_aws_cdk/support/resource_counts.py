"""Counts a stack's resources before it has a template, for the estimate of its cost."""

from collections import Counter

from aws_cdk import CfnResource, Stack
from aws_cdk import aws_ec2 as ec2


def count_stack_resources(stack: Stack) -> Counter[str]:
    """Return the number of resources by their type. A VPC endpoint counts once for each of its network interfaces."""
    counts: Counter[str] = Counter()
    for construct in stack.node.find_all():
        if isinstance(construct, ec2.CfnVPCEndpoint):
            counts[construct.cfn_resource_type] += len(construct.subnet_ids or ())
        elif isinstance(construct, CfnResource):
            counts[construct.cfn_resource_type] += 1
    return counts

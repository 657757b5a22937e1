"""The names of what the acceptance test creates."""

import re
from collections.abc import Collection

from etcd_aws_cluster.api.names import member_log_group, parameter_prefix, stack_name

CLUSTER = "etcd-acceptance"
STACK = stack_name(CLUSTER)

PLAIN_CLUSTER = f"{CLUSTER}-plain"
"""The cluster that is deployed from the plain template, without CDK."""
PLAIN_STACK = stack_name(PLAIN_CLUSTER)

STACKS_BY_CLUSTER = {CLUSTER: STACK, PLAIN_CLUSTER: PLAIN_STACK}

PROBE_NAME = f"{CLUSTER}-first"
"""The name of the account probes' stack and its group, and the prefix of its other resources."""
PROBE_LOG_PREFIX = f"/aws/lambda/{PROBE_NAME}-"
GROUPS = (CLUSTER, PLAIN_CLUSTER, PROBE_NAME)

ROLES_STACK = f"{CLUSTER}-roles"
KEY_STACK = f"{CLUSTER}-key"
COPY_STACK = f"{CLUSTER}-copy"
CLIENT_STACK = f"{CLUSTER}-client"
HOME_STACKS = (STACK, PLAIN_STACK, PROBE_NAME, CLIENT_STACK, ROLES_STACK, KEY_STACK)
"""The stacks in the run's own region, which are all but the copy."""

CLIENT_ROLE = f"{CLUSTER}-client"
OPERATOR_ROLE = f"{CLUSTER}-operator"
COLLEAGUE_ROLE = f"{CLUSTER}-colleague"
"""It has only the permissions of ``grant_status``."""

CLIENT_USER = "acceptance"
EXAMPLE_USER = "shop"
"""The etcd user of the function in ``examples/shop``."""

IMAGE_PARAMETER = f"{parameter_prefix(CLUSTER)}/image"
"""Replaces AWS's public parameter for the newest image, which the test cannot write."""


def is_generated_log_group(name: str, stacks: Collection[str]) -> bool:
    """Whether CloudFormation has named this log group after one of these stacks, followed by the logical id."""
    return any(re.search(rf"(^|/){stack}[-/]\w*Log[0-9A-F]{{8}}\b", name) for stack in stacks)


def is_member_log_group(name: str) -> bool:
    """Whether this log group has the logs of the test's members."""
    return name in map(member_log_group, STACKS_BY_CLUSTER)


def is_own_log_group(name: str) -> bool:
    """Whether this log group belongs to the test. The name of a user's cluster can contain the test's name."""
    return is_member_log_group(name) or name.startswith(PROBE_LOG_PREFIX) or is_generated_log_group(name, HOME_STACKS)

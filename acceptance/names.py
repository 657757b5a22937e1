"""The names of what the acceptance test creates."""

from etcd_aws_cluster.api.names import parameter_prefix, stack_name

CLUSTER = "etcd-acceptance"
STACK = stack_name(CLUSTER)

PLAIN_CLUSTER = f"{CLUSTER}-plain"
"""The cluster that is deployed from the plain template, without CDK."""
PLAIN_STACK = stack_name(PLAIN_CLUSTER)

CLIENT_STACK = f"{CLUSTER}-client"
CLIENT_ROLE = f"{CLUSTER}-client"
OPERATOR_ROLE = f"{CLUSTER}-operator"

CLIENT_USER = "acceptance"
EXAMPLE_USER = "shop"
"""The etcd user of the function in ``examples/shop``."""

IMAGE_PARAMETER = f"{parameter_prefix(CLUSTER)}/image"
"""Replaces AWS's public parameter for the newest image, which the test cannot write."""

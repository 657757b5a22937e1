"""The names of what the acceptance test creates."""

from etcd_aws_cluster.api.names import stack_name

NAME = "etcd-acceptance"
"""Of the cluster and of its group."""
STACK = stack_name(NAME)
PLAIN = f"{NAME}-plain"
"""The cluster that is deployed from the plain template."""
CLIENT_STACK = f"{NAME}-client"
CLIENT_ROLE = f"{NAME}-client"
OPERATOR_ROLE = f"{NAME}-operator"
USER = "acceptance"
"""The client's user in etcd."""
EXAMPLE_USER = "shop"
"""The etcd user of the function in ``examples/shop``."""

"""Builds the settings that a function reads from its environment."""

import json

from etcd_aws_cluster.runtime.settings import FunctionSettings

REQUIRED_SETTINGS = {
    "cluster_name": "etcd",
    "parameter_prefix": "/etcd-aws-cluster/etcd",
    "launch_hook_name": "etcd-launch",
    "terminate_hook_name": "etcd-terminate",
    "policy": {},
}


def read_settings(**changes: object) -> FunctionSettings:
    """Return a function's settings, parsed from the required keys and these changes."""
    return FunctionSettings.from_environment({"SETTINGS": json.dumps(REQUIRED_SETTINGS | changes)})

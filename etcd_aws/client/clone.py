"""Recognizes a clone of the repository, where the settings are in cdk.json."""

from pathlib import Path


def is_clone() -> bool:
    """Whether the current folder is the root of a clone of this project's repository."""
    return Path("cdk.json").is_file() and Path("infra/etcd_aws_cdk").is_dir()

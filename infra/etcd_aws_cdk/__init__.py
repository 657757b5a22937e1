"""The CDK library. ``EtcdCluster`` is its only public name."""

# Importing aws_cdk takes seconds, and the settings do not need it.
lazy from .stack import EtcdCluster

__all__ = ["EtcdCluster"]

"""The lab runs a whole cluster on one machine (docs/contributing/lab.md).

It deploys the real stack into a simulated AWS. Each instance is a group of processes: the real agent and real etcd.
"""

# The hosts' process imports this package without boto3.
lazy from lab.lab import Lab

__all__ = ["Lab"]

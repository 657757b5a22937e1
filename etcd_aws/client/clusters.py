"""Finds the clusters of a region."""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from typing import Any

from boto3.session import Session
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.names import parameter_prefix, stack_name
from etcd_aws_cluster.api.parameters import Parameter


def find_clusters(session: Session) -> Mapping[str, Mapping[str, Any]]:
    """Return the Auto Scaling group of each cluster that has a record, by name. A deleted cluster maps to ``{}``."""
    names = _names_with_records(session)
    pages = session.client("autoscaling").get_paginator("describe_auto_scaling_groups").paginate()
    groups = {group["AutoScalingGroupName"]: group for page in pages for group in page["AutoScalingGroups"]}
    return {name: groups.get(name, {}) for name in names}


def _names_with_records(session: Session) -> list[str]:
    """Return the names of the clusters that have a record, the parameter /etcd-aws-cluster/NAME/record."""
    prefix = parameter_prefix(cluster_name="")
    suffix = f"/{Parameter.RECORD}"
    paginator = session.client("ssm").get_paginator("describe_parameters")
    pages = paginator.paginate(ParameterFilters=[{"Key": "Name", "Option": "BeginsWith", "Values": [prefix]}])

    paths = (parameter["Name"] for page in pages for parameter in page["Parameters"])
    return sorted(path.removeprefix(prefix).removesuffix(suffix) for path in paths if path.endswith(suffix))


def not_found_message(session: Session, cluster: str) -> str | None:
    """Return an error message with a suggestion if a cluster does not exist. None if it exists, or if AWS fails."""
    try:
        groups = find_clusters(session)
    except (BotoCoreError, ClientError):
        return None
    if groups.get(cluster):  # the cluster exists
        return None

    not_found = f"there is no cluster {cluster} in {session.region_name}"
    if cluster in groups:  # its record is left, but its Auto Scaling group has been deleted
        return f"{not_found} any more. To restore its backups: etcd-aws explain docs/migrate.md"

    names = [name for name, group in groups.items() if group]
    if not names:
        return f"{not_found}. Check --region and --profile"

    # Operators may type the stack's name instead of the cluster's.
    names_by_spelling = {spelling.lower(): name for name in names for spelling in (name, stack_name(name))}
    if similar := difflib.get_close_matches(cluster.lower(), names_by_spelling, n=1, cutoff=0.75):
        return f"{not_found}. Did you mean {names_by_spelling[similar[0]]}?"
    return f"{not_found}. This region has: {', '.join(names)}"

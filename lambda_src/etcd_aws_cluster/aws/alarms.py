"""The cluster's alarms in CloudWatch."""

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..api.alarms import NAME_IN_CLOUDWATCH, cluster_marker
from .errors import aws_call

if TYPE_CHECKING:
    from mypy_boto3_cloudwatch.client import CloudWatchClient


def firing_alarms(cloudwatch: CloudWatchClient, stack: str, cluster: str) -> Sequence[str]:
    """Return the runbook names of the cluster's alarms that are firing now.

    CloudFormation names an alarm after the stack and the alarm's logical ID. A stack can have several clusters, and
    only the description shows which cluster an alarm belongs to.
    """
    with aws_call("DescribeAlarms", stack):
        pages = cloudwatch.get_paginator("describe_alarms").paginate(AlarmNamePrefix=f"{stack}-", StateValue="ALARM")
        alarms = [alarm for page in pages for alarm in page["MetricAlarms"]]

    names = []
    for alarm in alarms:
        if cluster_marker(cluster) not in alarm.get("AlarmDescription", ""):
            continue
        match = re.search(f"{NAME_IN_CLOUDWATCH}(-|$)", alarm["AlarmName"])
        if match:
            names.append(match[1])
    return names

"""Starts a maintenance window now, through EventBridge Scheduler."""

import time
from typing import Any


def open_window(cloudformation: Any, scheduler: Any, stack: str, *, in_s: int) -> None:  # noqa: ANN401 - boto3's clients
    """Create a one-time schedule with the same group, role and request as the stack's recurring schedule."""
    pages = cloudformation.get_paginator("list_stack_resources").paginate(StackName=stack)
    resources = pages.search("StackResourceSummaries")
    names_by_type = {resource["ResourceType"]: resource["PhysicalResourceId"] for resource in resources}
    group = names_by_type["AWS::Scheduler::ScheduleGroup"]
    recurring_schedule = scheduler.get_schedule(Name=names_by_type["AWS::Scheduler::Schedule"], GroupName=group)

    start = time.gmtime(time.time() + in_s)
    scheduler.create_schedule(
        Name=f"once-{time.time_ns()}",
        GroupName=group,
        ScheduleExpression=time.strftime("at(%Y-%m-%dT%H:%M:%S)", start),
        FlexibleTimeWindow={"Mode": "OFF"},
        Target=recurring_schedule["Target"],
        ActionAfterCompletion="DELETE",
    )

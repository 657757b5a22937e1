"""Reads what AWS and the cluster know about a failure."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import takewhile
from typing import Any

import boto3.session
from botocore.exceptions import ClientError

from acceptance.group import launched_instances
from acceptance.logs import LogReader
from acceptance.masking import mask
from acceptance.names import GROUPS, HOME_STACKS, STACKS_BY_CLUSTER
from acceptance.run_folder import utc_time
from acceptance.stacks import StackReader
from acceptance.status import run_status

Section = tuple[str, Sequence[str]]
"""A title and its lines."""
Source = Callable[[], Iterator[Section]]

_MAX_ACTIVITIES = 30
_MAX_CONSOLES = 6
_CONSOLE_LINES = 100
_STATUS_TIMEOUT_S = 50


class Evidence:
    """The sources of the diagnostics. They can be read in several threads at once."""

    def __init__(self, session: boto3.session.Session) -> None:
        self._autoscaling = session.client("autoscaling")
        self._ec2 = session.client("ec2")
        self._logs = session.client("logs")
        self._cloudformation = session.client("cloudformation")
        self._stacks = StackReader(self._cloudformation)

    def is_in_first_deployment(self) -> bool:
        """Whether a cluster's stack is being created, or its creation is being rolled back."""
        statuses = {self._stacks.status_if_exists(stack) for stack in STACKS_BY_CLUSTER.values()}
        return bool(statuses & {"CREATE_IN_PROGRESS", "ROLLBACK_IN_PROGRESS"})

    def state_sources(self, since_s: float) -> Mapping[str, Source]:
        """Return the sources other than logs, by heading."""
        return {
            "Events of the stacks": partial(self._events, since_s),
            "Activities of the groups": partial(self._activities, since_s),
            "Status": self._statuses,
            "Console output of the newest instances": self._console_output,
        }

    def log_sources(self, since_s: float) -> Mapping[str, Source]:
        """Return the sources in CloudWatch Logs, by heading."""
        return {"Logs of the functions and the members": LogReader(self._logs, since_s).read}

    def _events(self, since_s: float) -> Iterator[Section]:
        for stack in filter(self._stacks.exists, HOME_STACKS):
            pages = self._cloudformation.get_paginator("describe_stack_events").paginate(StackName=stack)
            newest_first = takewhile(
                lambda event: event["Timestamp"].timestamp() >= since_s, pages.search("StackEvents")
            )
            lines = [_describe_event(event) for event in newest_first]
            lines.reverse()
            if progress := self._stacks.progress(stack):
                lines.append(f"Now {progress}")
            yield stack, lines

            # For a template that fails CloudFormation's validation, the stack's events only refer to this call.
            if any("DescribeEvents" in line for line in lines):
                response = self._cloudformation.describe_events(StackName=stack, Filters={"FailedEvents": True})
                yield f"the validation of {stack}", [str(event) for event in response["OperationEvents"]]

    def _activities(self, since_s: float) -> Iterator[Section]:
        for group in GROUPS:
            try:
                response = self._autoscaling.describe_scaling_activities(
                    AutoScalingGroupName=group, IncludeDeletedGroups=True, MaxRecords=_MAX_ACTIVITIES
                )
            except ClientError as error:
                if "not found" not in str(error):
                    raise
                continue
            recent = [activity for activity in response["Activities"] if activity["StartTime"].timestamp() >= since_s]
            yield group, [_describe_activity(activity) for activity in reversed(recent)]

    def _statuses(self) -> Iterator[Section]:
        for cluster, stack in STACKS_BY_CLUSTER.items():
            stack_status = self._stacks.status_if_exists(stack)
            # Without the group, the status function would log an error that looks like the failure's cause.
            if stack_status and self._has_group(cluster):
                result = run_status(cluster, timeout_s=_STATUS_TIMEOUT_S)
                # The title keeps the status during a rollback from replacing the status before it.
                title = f"etcd-aws status {cluster} while its stack was {stack_status}"
                yield title, (result.stdout + result.stderr).splitlines()

    def _has_group(self, cluster: str) -> bool:
        response = self._autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[cluster])
        return bool(response["AutoScalingGroups"])

    def _console_output(self) -> Iterator[Section]:
        for instance in launched_instances(self._ec2, GROUPS)[-_MAX_CONSOLES:]:
            instance_id = instance["InstanceId"]
            try:
                output = self._ec2.get_console_output(InstanceId=instance_id, Latest=True).get("Output", "")
            except ClientError as error:
                yield f"{instance_id} (unreadable)", [str(error)]
            else:
                yield instance_id, mask(output).splitlines()[-_CONSOLE_LINES:]


def _describe_event(event: Mapping[str, Any]) -> str:
    return (
        f"{utc_time(event['Timestamp'].timestamp())}  {event['ResourceStatus']}  {event['LogicalResourceId']} "
        f"({event['ResourceType']})  {event.get('ResourceStatusReason', '')}"
    )


def _describe_activity(activity: Mapping[str, Any]) -> str:
    details = [activity[key] for key in ("StatusCode", "Description", "StatusMessage", "Cause") if activity.get(key)]
    return f"{utc_time(activity['StartTime'].timestamp())}  {' | '.join(details)}"

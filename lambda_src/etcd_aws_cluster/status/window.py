"""When the maintenance window is, and what happened in the last one."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from dateutil import tz

from ..api.payloads import WindowReport
from ..aws.errors import aws_call
from ..buckets.snapshots import as_time
from ..core.errors import AwsError

if TYPE_CHECKING:
    from mypy_boto3_cloudformation.client import CloudFormationClient

_WINDOW_LENGTH_S = 3600
"""A stack update that begins within this time after the window's start is attributed to the window."""
_MAX_EVENTS = 2000
_RESULTS = {"UPDATE_COMPLETE": "updated", "UPDATE_ROLLBACK_COMPLETE": "failed", "UPDATE_ROLLBACK_FAILED": "failed"}


def report_window(cloudformation: CloudFormationClient, stack: str, window: str, now: float) -> WindowReport:
    """Report when the last and the next maintenance window start, and the outcome of the last one.

    Args:
        window: The schedule, in the format of ``FunctionSettings.window``.
    """
    starts = _starts_around(window, now)
    last_start = max(start for start in starts if start <= now)
    next_start = min(start for start in starts if start > now)
    report: WindowReport = {
        "next_at": as_time(next_start),
        "last_at": as_time(last_start),
        "result": None,
        "reason": "",
    }

    try:
        events = _events_since(cloudformation, stack, last_start)
    except AwsError as error:  # a VPC without internet access may have no endpoint for CloudFormation
        return {**report, "reason": str(error)}

    result, reason = outcome(reversed(events), until=last_start + _WINDOW_LENGTH_S)
    return {**report, "result": result, "reason": reason}


def _events_since(cloudformation: CloudFormationClient, stack: str, since: float) -> Sequence[Mapping[str, Any]]:
    """Return the stack's events since a time in epoch seconds, newest first."""
    with aws_call("DescribeStackEvents", stack):
        pages = cloudformation.get_paginator("describe_stack_events").paginate(
            StackName=stack, PaginationConfig={"MaxItems": _MAX_EVENTS}
        )
        events = (event for page in pages for event in page["StackEvents"])
        return list(takewhile(lambda event: event["Timestamp"].timestamp() >= since, events))


def outcome(events: Iterable[Mapping[str, Any]], *, until: float) -> tuple[str, str]:
    """Return the result of the last stack update that began no later than ``until``, and its first error.

    Without such an update, the second value says if the stack was created only after the window had begun.

    Args:
        events: The stack's events, oldest first.
    """
    result = "unchanged"
    reason = ""
    for event in events:
        status = event["ResourceStatus"]
        is_stack_event = event["LogicalResourceId"] == event["StackName"]

        if is_stack_event and status == "CREATE_IN_PROGRESS":
            reason = "It did not exist yet."
        elif is_stack_event and status == "UPDATE_IN_PROGRESS":
            if event["Timestamp"].timestamp() > until:
                break
            result = "updating"
            reason = ""
        elif result == "updating" and is_stack_event:
            result = _RESULTS.get(status, result)
        elif result == "updating" and status.endswith("_FAILED") and not reason:
            reason = event.get("ResourceStatusReason", "")
    return result, reason


def _starts_around(window: str, now: float) -> list[float]:
    """Return the window's start times from two weeks before this week to two weeks after it, in epoch seconds.

    ``window`` is a time zone, followed by each start in minutes since Sunday 0:00, separated by spaces.
    """
    zone, *minutes_after_sunday = window.split()
    today = datetime.fromtimestamp(now, tz.gettz(zone)).replace(hour=0, minute=0, second=0, microsecond=0)
    sunday = today - timedelta(days=today.isoweekday() % 7)

    starts = []
    for week in range(-2, 3):
        for minutes in minutes_after_sunday:
            start = sunday + timedelta(weeks=week, minutes=int(minutes))
            # EventBridge Scheduler skips a time that does not exist because the clocks go forward.
            if tz.datetime_exists(start):
                starts.append(start.timestamp())
    return starts

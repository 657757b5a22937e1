"""The cluster's parameters in SSM Parameter Store (docs/contributing/formats.md)."""

from __future__ import annotations

import json
from datetime import datetime, timedelta
from enum import StrEnum
from typing import TYPE_CHECKING

from .names import parameter_prefix

if TYPE_CHECKING:
    from mypy_boto3_ssm.client import SSMClient

MAX_PAUSE = timedelta(hours=4)
MAX_DISCARD = timedelta(hours=1)
RESTORE_VALIDITY = timedelta(hours=1)
"""The controller ignores a pause, discard or restore request that is older than its limit, whatever its content."""


class Parameter(StrEnum):
    """The last part of each parameter's name."""

    RECORD = "record"
    INITIAL_CLUSTER = "initial-cluster"
    RESTORE_REQUEST = "restore-request"
    RESTORE = "restore"
    """The request of a command that restores by resizing the group, as all commands up to 0.4.0 do."""
    SETUP = "setup"
    PAUSE = "pause"
    DISCARD = "discard"
    FINAL_SNAPSHOT = "last-snapshot"
    UNCHANGED = "unchanged"
    LAST_BACKUP = "last-backup"
    LAST_RUN = "last-run"
    LAST_FAILURE = "last-failure"
    ETCD_RELEASE = "etcd-release"
    """The stack writes this parameter, unlike the others."""
    PREFLIGHT = "rehearsal"

    def of(self, cluster_name: str) -> str:
        """Return the parameter's full name."""
        return f"{parameter_prefix(cluster_name)}/{self}"


def overwrite(ssm: SSMClient, name: str, value: str) -> int:
    """Write a parameter in the free standard tier, whatever the account's default tier is. Return its new version."""
    try:
        return ssm.put_parameter(Name=name, Value=value, Type="String", Tier="Standard", Overwrite=True)["Version"]
    except Exception as error:  # a ClientError, but this package must not import botocore
        if "uses the advanced-parameter tier" not in str(error):
            raise

    # etcd-aws 0.3.0 or older may have created the parameter in the advanced tier, and SSM cannot downgrade it.
    return ssm.put_parameter(Name=name, Value=value, Type="String", Tier="Advanced", Overwrite=True)["Version"]


def timed_request(until: datetime, reason: str) -> str:
    """Return the JSON value for the ``pause`` or the ``discard`` parameter."""
    return json.dumps({"until": until.isoformat(timespec="seconds"), "reason": reason})


def read_pause(value: str, written_at: datetime) -> tuple[datetime, str]:
    """Return when a pause ends, and its reason.

    An unreadable request pauses for the maximum time, because the operator relies on the pause and may already have
    stopped a member.
    """
    latest_end = written_at + MAX_PAUSE
    try:
        request = json.loads(value)
        requested_end = datetime.fromisoformat(request["until"])
        return min(requested_end, latest_end), str(request["reason"])
    except (ValueError, TypeError, KeyError, RecursionError):
        return latest_end, f"unreadable: {value[:100]}"


def read_discard(value: str, written_at: datetime) -> float:
    """Return when the permission to discard the data expires, in epoch seconds. 0 if the request is unreadable."""
    try:
        requested_end = datetime.fromisoformat(json.loads(value)["until"])
        return min(requested_end, written_at + MAX_DISCARD).timestamp()
    except (ValueError, TypeError, KeyError, RecursionError):
        return 0

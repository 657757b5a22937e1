"""Checks of IAM permissions, including two that the lab does not model: encrypted logs, and Session Manager."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from botocore.exceptions import ClientError

from etcd_aws_cluster.api.names import PORT_FORWARDING


@contextmanager
def expect_access_denied(problem: str) -> Iterator[None]:
    """Raise a RuntimeError with this problem if AWS allows the call in the block."""
    try:
        yield
    except ClientError as error:
        if "AccessDenied" not in str(error):
            raise
    else:
        raise RuntimeError(problem)


def missing_log_events(logs: Any, log_group: str, since_s: float) -> str | None:  # noqa: ANN401 - boto3's client
    """Return a problem if nothing was written to a log since this time."""
    pages = logs.get_paginator("filter_log_events").paginate(logGroupName=log_group, startTime=int(since_s * 1000))
    if any(page["events"] for page in pages):
        return None
    return f"{log_group} has no new event. Its function may lack a permission for the KMS key"


def use_own_session(administrator_ssm: Any, operator_ssm: Any, instance_id: str) -> str:  # noqa: ANN401 - boto3's clients
    """Start, resume and terminate a session with the permissions of ``grant_connect``. Return a line for the report.

    Raises:
        ClientError: AWS denied one of these calls.
    """
    if not _has_session_manager(administrator_ssm):
        return "no answer, because the lab has no Session Manager"

    parameters = {"portNumber": ["2379"]}
    session = operator_ssm.start_session(Target=instance_id, DocumentName=PORT_FORWARDING, Parameters=parameters)
    session_id = session["SessionId"]
    try:
        operator_ssm.resume_session(SessionId=session_id)
    except ClientError as error:
        # AWS may refuse to resume a session that was never connected. Only a denial concerns the permissions.
        if "AccessDenied" in error.response["Error"]["Code"]:
            raise
    finally:
        operator_ssm.terminate_session(SessionId=session_id)
    return f"the operator's role may resume and terminate its own session {session_id}"


def _has_session_manager(ssm: Any) -> bool:  # noqa: ANN401 - boto3's client
    try:
        ssm.describe_sessions(State="Active")
    except ClientError as error:
        if error.response["Error"]["Code"] != "InvalidAction":
            raise
        return False
    return True

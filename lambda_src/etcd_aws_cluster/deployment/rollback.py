"""Finds out whether a stack is rolling back. CloudFormation's request to a custom resource does not say so."""

from __future__ import annotations

import boto3.session
from botocore.exceptions import BotoCoreError, ClientError

from ..runtime.connect import CLIENT_CONFIG
from ..runtime.telemetry import logger

_ROLLING_BACK = frozenset(
    {
        "ROLLBACK_IN_PROGRESS",
        "UPDATE_ROLLBACK_IN_PROGRESS",
        "UPDATE_ROLLBACK_COMPLETE_CLEANUP_IN_PROGRESS",
        "IMPORT_ROLLBACK_IN_PROGRESS",
    }
)
"""A status such as UPDATE_ROLLBACK_COMPLETE describes an earlier deployment, and not the current request."""


def is_rolling_back(session: boto3.session.Session, stack_id: str) -> bool | None:
    """Whether the stack is rolling back right now, or None if its status cannot be read."""
    try:
        (stack,) = session.client("cloudformation", config=CLIENT_CONFIG).describe_stacks(StackName=stack_id)["Stacks"]
    except (BotoCoreError, ClientError) as error:
        logger.warning("the stack's status could not be read", extra={"error": str(error)})
        return None
    return stack["StackStatus"] in _ROLLING_BACK

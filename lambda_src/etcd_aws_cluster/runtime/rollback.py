"""Finds out whether a stack is rolling back. CloudFormation's request to a custom resource does not say so."""

import json

import boto3.session
from botocore.config import Config

from .connect import CLIENT_CONFIG
from .telemetry import logger

_ROLLING_BACK = frozenset(
    {
        "ROLLBACK_IN_PROGRESS",
        "UPDATE_ROLLBACK_IN_PROGRESS",
        "UPDATE_ROLLBACK_COMPLETE_CLEANUP_IN_PROGRESS",
        "IMPORT_ROLLBACK_IN_PROGRESS",
    }
)
"""A status such as UPDATE_ROLLBACK_COMPLETE describes an earlier deployment, and not the current request."""
ROLLBACK_QUERY = "is_rolling_back"
"""The key of an event that asks the preflight function about a stack. Its value is the stack's ID."""
_INVOCATION_CONFIG = Config(connect_timeout=2, read_timeout=15, retries={"mode": "standard", "total_max_attempts": 2})
"""Leaves time for a cold start, and most of the caller's two minutes for its other calls."""


def is_rolling_back(session: boto3.session.Session, stack_id: str) -> bool | None:
    """Whether the stack is rolling back right now, or None if its status cannot be read."""
    try:
        (stack,) = session.client("cloudformation", config=CLIENT_CONFIG).describe_stacks(StackName=stack_id)["Stacks"]
    except Exception as error:  # noqa: BLE001 - not even a malformed response may fail a rollback
        logger.warning("the stack's status could not be read", extra={"error": str(error)})
        return None
    return stack["StackStatus"] in _ROLLING_BACK


def is_rolling_back_from_vpc(session: boto3.session.Session, stack_id: str, preflight_function: str) -> bool | None:
    """Do the same for a function in a VPC, which has a route to Lambda but may have none to CloudFormation.

    The preflight function runs outside the VPC, so it is asked first. A permissions boundary may deny that invocation.
    """
    is_rollback = _ask_preflight_function(session, stack_id, preflight_function)
    if is_rollback is None:
        return is_rolling_back(session, stack_id)
    return is_rollback


def _ask_preflight_function(session: boto3.session.Session, stack_id: str, function_name: str) -> bool | None:
    functions = session.client("lambda", config=_INVOCATION_CONFIG)
    query = json.dumps({ROLLBACK_QUERY: stack_id}).encode()
    try:
        response = functions.invoke(FunctionName=function_name, Payload=query)
        result = json.loads(response["Payload"].read())
    except Exception as error:  # noqa: BLE001 - not even a malformed response may fail a rollback
        logger.warning("the preflight function could not be invoked", extra={"error": str(error)})
        return None

    if not isinstance(result, bool):  # the function has failed, or could not read the status
        logger.warning("the preflight function did not report the stack's status", extra={"response": result})
        return None
    return result

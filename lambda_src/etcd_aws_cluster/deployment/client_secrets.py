"""Fills the clients' secrets during a deployment."""

from collections.abc import Mapping
from typing import Any

import boto3

from ..api.payloads import RENEW_SECRETS_REQUEST
from .function_checks import LONG_TIMEOUT_NO_RETRIES, invoke_function, retry_check


def fill_secrets(event: Mapping[str, Any]) -> str | None:
    """Have the signer fill the clients' secrets, and return why that failed, or None.

    CloudFormation does not call the signer directly, because clients may invoke the signer and could pose as
    CloudFormation. Only a creation can fail: an update may be a rollback, and the signer retries on its schedule.
    """
    if event["RequestType"] == "Delete":
        return None

    functions = boto3.client("lambda", config=LONG_TIMEOUT_NO_RETRIES)
    signer = event["ResourceProperties"]["Signer"]
    problems = retry_check(lambda: invoke_function(functions, signer, RENEW_SECRETS_REQUEST))
    if problems and event["RequestType"] == "Create":
        return " ".join(problem.message for problem in problems)
    return None

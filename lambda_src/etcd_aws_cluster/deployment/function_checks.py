"""Invokes the cluster's other functions during a deployment, and retries while their problems may be transient."""

import json
import re
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from botocore.config import Config

from ..api.findings import NOT_VISIBLE_YET, UNREACHABLE, Finding
from ..api.payloads import PREFLIGHT_REQUEST
from ..aws.errors import CALL_ERRORS
from ..runtime.telemetry import logger

if TYPE_CHECKING:
    from mypy_boto3_lambda.client import LambdaClient

LONG_TIMEOUT_NO_RETRIES = Config(read_timeout=150, retries={"total_max_attempts": 1})
SKIP_INSTRUCTIONS = "If this check is wrong, set etcd:preflight=false."
_REMEDIES = {
    "AccessDenied|Unauthorized": (
        "Allow the call in your organization's service control policies, in the roles' permissions boundary, and in "
        "the policy of the VPC endpoint."
    ),
    f"(?i)time(d )?out|EndpointConnectionError|ConnectionClosedError|{UNREACHABLE}": (
        "The subnets may have no route to that destination: check their NAT gateway or endpoints, routes, network ACLs "
        "and firewall (docs/network.md)."
    ),
    "TooManyRequests": "Lambda's quota of concurrent executions may be used up: request an increase.",
    "Throttl|RequestLimitExceeded|Unavailable|Internal(Failure|Error|Serv)|ServiceException|ResourceConflict|"
    f"ResourceNotReady|{NOT_VISIBLE_YET}": "AWS is busy or disrupted: deploy again later.",
}
"""The error codes of problems that may be transient, such as with new permissions, and what to do if they persist."""
_RETRY_S = 180
_RETRY_DELAY_S = 5
_MAX_PROBLEMS = 3


def invoke_function(
    functions: LambdaClient, name: str, request: Mapping[str, object] = PREFLIGHT_REQUEST
) -> Sequence[Finding]:
    """Invoke a function, and return its findings. A failed invocation is a problem too."""
    try:
        response = functions.invoke(FunctionName=name, Payload=json.dumps(request).encode())
        result = json.loads(response["Payload"].read())
    except CALL_ERRORS as error:
        return [Finding(f"{name} cannot be invoked: {error}")]

    if "FunctionError" in response:
        return [Finding(f"{name} failed: {result.get('errorMessage')}")]
    return [Finding.from_payload(entry) for entry in result]


def retry_check(check: Callable[[], Sequence[Finding]]) -> Sequence[Finding]:
    """Repeat a check until it finds no problems, or until waiting will not help.

    Returns:
        The problems followed by their remedies, or the warnings if there are no problems.
    """
    deadline = time.monotonic() + _RETRY_S
    while True:
        findings = check()
        problems = [finding for finding in findings if finding.is_problem]
        if not problems:
            return findings

        if not all(map(may_be_transient, problems)) or time.monotonic() >= deadline:
            return with_remedies(problems)
        messages = [problem.message for problem in problems]
        logger.info("the check failed and will be retried", extra={"problems": messages})
        time.sleep(_RETRY_DELAY_S)


def with_remedies(problems: Iterable[Finding]) -> list[Finding]:
    """Return the first few problems, followed by their remedies. CloudFormation limits the length of a message."""
    # Show permanent problems first: _remedy returns None for them, and the empty string sorts before any remedy.
    ordered = sorted(problems, key=lambda problem: (_remedy(problem) or "", problem.message))
    shown = ordered[:_MAX_PROBLEMS]

    remedies = []
    for problem in shown:
        remedy = _remedy(problem)
        if remedy and remedy not in remedies:
            remedies.append(remedy)
    return [Finding(message) for message in (*map(as_sentence, shown), *remedies)]


def as_sentence(finding: Finding) -> str:
    """Return a finding's message with one full stop at its end."""
    return finding.message.rstrip(".") + "."


def may_be_transient(problem: Finding) -> bool:
    """Whether a problem may end without anybody's help."""
    return _remedy(problem) is not None


def _remedy(problem: Finding) -> str | None:
    """If a problem may be transient, return what to do in case it persists. Return None for a permanent problem."""
    for pattern, remedy in _REMEDIES.items():
        if re.search(pattern, problem.message):
            return remedy
    return None

"""Repeats calls to AWS, because one failed call or one late read proves nothing.

boto3 retries most calls for a few seconds. These functions cover longer failures, and Lambda, where boto3's retries are
disabled.
"""

import sys
from collections.abc import Callable
from http import HTTPStatus
from typing import TYPE_CHECKING

from botocore import exceptions
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.parameters import Parameter, overwrite
from etcd_aws_cluster.aws.errors import error_code

from ..clock import Clock
from ..console import say
from ..errors import InconclusiveError

if TYPE_CHECKING:
    from mypy_boto3_ssm import SSMClient

MAX_OUTAGE_S = 300
"""How long a command keeps trying once it has begun to change something."""
MAX_READ_LAG_S = 30
"""How long after a write AWS is expected to return the previous value. AWS documents no limit."""
USUAL_READ_LAG_S = 10
"""The limit for a value that is only suspicious, and is often right, so that the operator would wait in vain."""

FAILED_CALL = (BotoCoreError, ClientError, InconclusiveError)
"""The errors of a call that has returned no response."""

_MAX_DELAY_S = 10
_REREAD_INTERVAL_S = 1
_THROTTLED = frozenset({"Throttling", "ThrottlingException"})
_BUSY = frozenset({"TooManyUpdates", "ScalingActivityInProgress"})


def is_transient(error: Exception) -> bool:
    """Whether a call may succeed if it is repeated. Missing credentials and denied permissions are not transient."""
    if isinstance(error, InconclusiveError):
        return error.is_transient
    if isinstance(error, ClientError):
        status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
        is_overloaded = status >= HTTPStatus.INTERNAL_SERVER_ERROR or status == HTTPStatus.TOO_MANY_REQUESTS
        return is_overloaded or error_code(error) in _THROTTLED | _BUSY
    return isinstance(error, exceptions.ConnectionError | exceptions.HTTPClientError | exceptions.IncompleteReadError)


def retry[T](
    call: Callable[[], T],
    clock: Clock,
    *,
    timeout_s: float = MAX_OUTAGE_S,
    may_retry: Callable[[Exception], bool] = is_transient,
) -> T:
    """Repeat a call until it succeeds. After the timeout, raise its last error.

    The timeout begins at the first failure, so that a slow call gets a second attempt too.
    """
    deadline: float | None = None
    delay_s = 1
    while True:
        try:
            return call()
        except FAILED_CALL as error:
            if not may_retry(error):
                raise
            if deadline is None:
                deadline = clock.monotonic() + timeout_s
                say(f"A call has failed. Retrying: {error}", file=sys.stderr)
            elif clock.monotonic() >= deadline:
                raise
        clock.sleep(delay_s)
        delay_s = min(2 * delay_s, _MAX_DELAY_S)


def retry_until_confirmed[T](change: Callable[[], T], clock: Clock, cluster: str) -> T:
    """Repeat a change until AWS confirms it. The change must be idempotent, since a failed call may have had effect.

    Raises:
        InconclusiveError: AWS has not confirmed the change.
    """
    has_failed_before = False

    def attempt() -> T:
        nonlocal has_failed_before
        try:
            return change()
        except FAILED_CALL as error:
            has_failed_before = has_failed_before or is_transient(error)
            raise

    try:
        return retry(attempt, clock)
    except FAILED_CALL as error:
        if not has_failed_before:  # AWS has refused the only attempt
            raise
        raise InconclusiveError(
            f"it is unknown whether AWS has made the change: {error}\nTo find out: etcd-aws status {cluster}"
        ) from error


def write_parameter(ssm: SSMClient, cluster: str, parameter: Parameter, value: str, clock: Clock) -> int:
    """Write one of a cluster's parameters, and return its new version."""
    return retry_until_confirmed(lambda: overwrite(ssm, parameter.of(cluster), value), clock, cluster)


def reread[T](read: Callable[[], T], clock: Clock, *, may_be_late: Callable[[T], bool], for_s: float) -> T:
    """Read a value again while it may be a late read of the previous value. After ``for_s``, accept it."""
    deadline = clock.monotonic() + for_s
    value = read()
    while may_be_late(value) and clock.monotonic() < deadline:
        clock.sleep(_REREAD_INTERVAL_S)
        value = read()
    return value

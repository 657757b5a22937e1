"""Invokes the Lambda functions in a cluster's VPC. They can reach etcd, which the operator's computer may not."""

from __future__ import annotations

import json
import sys
from base64 import b64decode
from collections.abc import Callable
from typing import Any

import boto3.session
from botocore.config import Config
from botocore.exceptions import ClientError, ConnectionClosedError, ReadTimeoutError

from etcd_aws_cluster.api.names import status_name
from etcd_aws_cluster.api.payloads import Status

from ..clock import SYSTEM_CLOCK, Clock
from ..console import say
from ..errors import CommandError, NotFoundError

# A snapshot of several gigabytes takes minutes, and a retry would take a second snapshot.
_LONG_TIMEOUT_NO_RETRIES = Config(read_timeout=900, retries={"total_max_attempts": 1})
_WAKE_UP_TIMEOUT_S = 300
_RETRY_INTERVAL_S = 10


class FunctionFailedError(CommandError):
    """A function was started, and has failed or not responded.

    Attributes:
        error_type: As Lambda reports it, such as ``Runtime.OutOfMemory``; None if there was no response.
    """

    def __init__(self, message: str, error_type: str | None = None) -> None:
        super().__init__(message)
        self.error_type = error_type


class Function:
    """A Lambda function of one cluster.

    Attributes:
        log: The end of the log of its most recent invocation.
    """

    def __init__(self, session: boto3.session.Session, name: str, clock: Clock = SYSTEM_CLOCK) -> None:
        self._clock = clock
        self._lambda = session.client("lambda", config=_LONG_TIMEOUT_NO_RETRIES)
        self._name = name
        self.log = ""  # the end of the log of the most recent invocation

    def invoke(self, **event: object) -> Any:  # noqa: ANN401 - JSON
        """Invoke the function, and return its decoded response.

        Raises:
            CommandError: There is no such function, or it failed.
        """
        try:
            response = self._invoke(json.dumps(event))
        except self._lambda.exceptions.ResourceNotFoundException as error:
            raise NotFoundError(
                f"there is no function {self._name} in {self._lambda.meta.region_name}. Check the cluster's name and "
                "the region. If both are right, the stack was deployed without this function: deploy it again"
            ) from error
        except ClientError as error:  # the function is disabled, its subnets are full, or its role has changed
            raise CommandError(f"{self._name} cannot be called: {error}") from error
        except (ConnectionClosedError, ReadTimeoutError) as error:
            # Firewalls and NAT gateways drop a connection that is idle for minutes.
            raise FunctionFailedError(f"{self._name} did not respond, and may still be running: {error}") from error

        self.log = b64decode(response.get("LogResult", "")).decode(errors="replace")
        result = json.loads(response["Payload"].read())
        if "FunctionError" in response:
            raise FunctionFailedError(f"{self._name} failed: {result.get('errorMessage')}", result.get("errorType"))
        return result

    def _invoke(self, event: str) -> Any:  # noqa: ANN401 - boto3's response
        """Invoke the function, and retry while it is not ready.

        AWS needs minutes to reactivate a function that was disabled, or idle for weeks:
        https://docs.aws.amazon.com/lambda/latest/dg/functions-states.html
        """
        errors = self._lambda.exceptions
        for _ in range(_WAKE_UP_TIMEOUT_S // _RETRY_INTERVAL_S):
            try:
                return self._lambda.invoke(FunctionName=self._name, Payload=event, LogType="Tail")
            except (
                errors.ResourceNotReadyException,
                errors.ResourceConflictException,
                errors.TooManyRequestsException,
            ):
                say(f"The Lambda function {self._name} is not ready or is busy. Retrying.", file=sys.stderr)
                self._clock.sleep(_RETRY_INTERVAL_S)
        # The last attempt lets its error propagate.
        return self._lambda.invoke(FunctionName=self._name, Payload=event, LogType="Tail")


def status_reader(session: boto3.session.Session, cluster: str, clock: Clock) -> Callable[[], Status]:
    """Return a callable that fetches the cluster's current status from the status function."""
    return Function(session, status_name(cluster), clock).invoke

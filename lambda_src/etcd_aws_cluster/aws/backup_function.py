"""Requests snapshots from the backup function, which has the permissions and the time that the controller lacks."""

import json
from typing import TYPE_CHECKING

from ..api.backup_operations import Operation, TakeFinalSnapshot, TakeSnapshotIfDue
from .errors import aws_call

if TYPE_CHECKING:
    from collections.abc import Callable

    from mypy_boto3_lambda.client import LambdaClient


class BackupFunction:
    """The cluster's backup function.

    Args:
        lambda_client: Returns boto3's client. It is created on demand, because most runs do not need it.
    """

    def __init__(self, lambda_client: Callable[[], LambdaClient], name: str) -> None:
        self._lambda = lambda_client
        self._name = name

    def request_final(self) -> None:
        """Request the cluster's final snapshot. The function reports the result in Parameter Store."""
        self._start(TakeFinalSnapshot())

    def request_if_due(self) -> None:
        """Request a snapshot if one is due, as it is in a cluster that has none yet.

        This requests the hourly kind of run, because the kind that starts every minute skips large databases.
        """
        self._start(TakeSnapshotIfDue(is_quick=False))

    def _start(self, operation: Operation) -> None:
        with aws_call("Invoke", self._name):
            self._lambda().invoke(
                FunctionName=self._name, InvocationType="Event", Payload=json.dumps(operation.event()).encode()
            )

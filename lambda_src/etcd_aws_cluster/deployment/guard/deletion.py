"""The custom resource that lets instances terminate without a final snapshot while the stack is being deleted."""

from __future__ import annotations

import time
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from ...aws.custom_resource import respond_to
from ...aws.parameter_store import SsmRecordStore
from ...core.errors import AwsError
from ...runtime.telemetry import logger

DELETION = "Custom::EtcdDeletion"
"""The resource that CloudFormation deletes before the group."""
_DISCARD_PERIOD = timedelta(minutes=30)


def allow_deletion(event: Mapping[str, Any], store: SsmRecordStore) -> None:
    """Mark the data as discardable when the stack is deleted, and clear that mark on any other request.

    CloudFormation sets the group's size to 0 before it deletes the group. Without the mark, the instances would wait
    until their data is saved, and a cluster that has lost its quorum could not be deleted. If the mark cannot be
    written, the request still succeeds.
    """
    until = datetime.fromtimestamp(time.time(), UTC)
    if event["RequestType"] == "Delete":
        until += _DISCARD_PERIOD
        reason = "the stack is being deleted"
    else:
        reason = "the stack is in use"  # a mark that expires now replaces, and so clears, an earlier one

    def write_mark() -> None:
        try:
            store.discard_data(until, reason)
        except AwsError:
            logger.exception("could not store whether to discard the data, so a deletion may wait for a final snapshot")

    respond_to(event, write_mark)

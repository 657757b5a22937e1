"""Saves the snapshots that 0.20.0 has named from expiry. Delete this once ``OLDEST_STACK`` is above 0.20.0."""

import time

from ..api.snapshots import MANUAL
from ..buckets.snapshots import SnapshotBucket
from ..core.errors import AwsError
from ..runtime.telemetry import logger

_TIME_LIMIT_S = 300
"""The same request of CloudFormation still has to take a snapshot."""


def keep_earlier_names(backups: SnapshotBucket) -> None:
    """Keep each of the cluster's manual snapshots that has a name. A failure is logged, and blocks no deployment."""
    deadline = time.monotonic() + _TIME_LIMIT_S
    try:
        snapshots = backups.list_keys([MANUAL])
    except AwsError:
        logger.exception("the manual snapshots cannot be listed, so those with a name still expire")
        return

    for snapshot in snapshots:
        if time.monotonic() > deadline:
            logger.error("the time is up, so this and older manual snapshots still expire", extra=snapshot)
            return
        try:
            name = backups.read_name(snapshot)
            if name and all(kept["time"] != snapshot["time"] for kept in backups.list_named(name)):
                backups.keep(snapshot, name)
        except AwsError:
            logger.exception("this manual snapshot still expires", extra=snapshot)

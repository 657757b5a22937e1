"""Finds the cluster, and the member to take a snapshot of."""

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING

from aws_lambda_powertools.utilities.metadata import LambdaMetadataError, get_lambda_metadata

from ..core.errors import AwsError, RecordError
from ..core.stored.record import ClusterRecord
from ..core.stored.stage import has_cluster, is_forming
from ..runtime.telemetry import logger

if TYPE_CHECKING:
    from ..aws.autoscaling import AutoScalingInstanceGroup
    from ..core.ports import RecordStore

_MAX_FORMATION_S = 3600


def existing_record(store: RecordStore) -> ClusterRecord | None:
    """Return the record of the cluster, or None if there is no cluster: it is stopped, or has not formed yet.

    Raises:
        RecordError: The record is invalid, or shows a cluster that has been forming for too long. It is then unknown
            whether there is data to back up, so the run fails, and the backup alarm eventually fires.
    """
    stored = store.read()
    if stored.error:
        raise RecordError(stored.error)

    record = stored.record
    if record is None or has_cluster(record):
        return record
    if is_forming(record) and time.time() - record.created_at > _MAX_FORMATION_S:
        # The cluster may be running without backups: if somebody deletes its record, the controller may write a new
        # record and try to form a second cluster.
        raise RecordError(
            "the record shows that the cluster has been forming for an hour. If the cluster is in fact running, run "
            "etcd-aws repair-record"
        )
    return None


def same_zone(group: AutoScalingInstanceGroup, instances: Mapping[str, str | None]) -> frozenset[str]:
    """Return the endpoints in this function's own availability zone, or an empty set if they are unknown.

    Args:
        instances: The instance of each endpoint.
    """
    try:
        zone = get_lambda_metadata().availability_zone_id
        instances_in_zone = group.instances_in(zone) if zone else ()
    except (LambdaMetadataError, AwsError) as error:
        logger.warning(
            "cannot tell which members are in the backup function's zone, so the snapshot may come from another zone",
            extra={"error": str(error)},
        )
        return frozenset()
    return frozenset(endpoint for endpoint, instance in instances.items() if instance in instances_in_zone)

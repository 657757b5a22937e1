"""Finds the retained instances that an operator can terminate without losing data. The controller terminates none."""

from collections.abc import Collection
from urllib.parse import urlsplit

from ..api.diagnosis import Service
from ..core.facts.etcd_alarms import is_corruption
from ..core.facts.model import Instance, InstanceId, Lifecycle
from ..core.observation.view import View, recorded_membership
from ..core.stored.record import ClusterRecord
from ..core.stored.stage import has_cluster
from .lifecycle import report_final_snapshot


def report_empty_retained_instances(view: View, service: Service) -> list[str]:
    """Return the retained instances that are known to hold no data that the cluster or its final snapshot lacks."""
    record = view.stored.record
    if record is None or record.group_arn != view.group.arn:
        return []
    holders = _instances_with_needed_data(view, record, service)
    if holders is None:
        return []

    return sorted(
        instance.instance_id
        for instance in view.group.instances
        if instance.lifecycle is Lifecycle.TERMINATING_RETAINED
        and instance.instance_id not in holders
        and not _may_run_other_cluster(view, record, instance)
    )


def _instances_with_needed_data(view: View, record: ClusterRecord, service: Service) -> Collection[InstanceId] | None:
    """Return the instances on which the recorded cluster depends; None if that is unknown."""
    if not has_cluster(record):
        # After a failed start, the record still names the previous cluster's snapshot, but has no cluster ID.
        is_saved = record.cluster_id is not None and report_final_snapshot(view) is not None
        return () if is_saved else None

    membership = recorded_membership(view)
    if membership is None or service is Service.STALLED:
        return None
    if any(map(is_corruption, membership.alarms())):
        return None  # a former member may have the only correct data

    owners = [owner for owner in membership.owners.values() if owner]
    is_each_owner_known = len(owners) == len(membership.members)
    return owners if is_each_owner_known else None


def _may_run_other_cluster(view: View, record: ClusterRecord, instance: Instance) -> bool:
    statuses = (status for status in view.statuses if urlsplit(status.endpoint).hostname == instance.private_ip)
    return any(status.is_running and status.cluster_id != record.cluster_id for status in statuses)

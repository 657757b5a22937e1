"""The rule for a voter that fails its clients (docs/contributing/decisions/0039). ``faults.py`` times the faults."""

from dataclasses import replace
from datetime import UTC, datetime

from ...api.diagnosis import MemberState
from ...api.symptoms import FAULT_DESCRIPTIONS, MIN_FAULT_S, Fault
from ..facts.limits import REPLACEMENT_INTERVAL_S
from ..facts.model import InstanceId
from ..observation.diagnosis import MemberHealth, diagnose
from ..observation.faults import has_failing_disk
from ..observation.view import FormedCluster
from ..stored.record import ClusterRecord, Replacement
from . import actions
from .actions import Act, Decision, Reason
from .restarting_members import REPLACEMENT_VALIDITY_S, obstacle_to_losing_voter


def replace_failing_instance(cluster: FormedCluster) -> Decision | None:
    """Make the group replace an instance whose voter has a failing disk, or is out of connections.

    The replacement is recorded first, so that the limit holds even if the run ends right after the call.
    The rule never waits, because a wait of hours would also hold up the recovery of a full database.
    """
    if not cluster.desired_record.faults:
        return None

    for voter in diagnose(cluster.view).voters:
        instance_id = voter.instance
        if instance_id is None or voter.fault is None:
            continue
        if obstacle_to_replacing(cluster, instance_id) or not _is_confirmed_now(cluster, instance_id):
            continue

        detail = f"{instance_id} {FAULT_DESCRIPTIONS[voter.fault]}"
        recorded = cluster.stored_record.fault_replacement
        if (
            recorded
            and recorded.instance == instance_id
            and cluster.view.observed_at - recorded.at < REPLACEMENT_VALIDITY_S
        ):
            return Act(action=actions.MarkUnhealthy(instance_id), reason=Reason.FAILS_CLIENTS, detail=detail)
        new_record = _with_replacement(cluster, instance_id).as_stored()
        return Act(action=actions.PublishRecord(new_record), reason=Reason.FAILS_CLIENTS, detail=detail)
    return None


def obstacle_to_replacing(cluster: FormedCluster, instance_id: InstanceId) -> str | None:
    """Return why the controller does not start to replace a failing instance now; None if nothing prevents that."""
    if cluster.view.is_paused:
        return "the controller is paused"
    return (
        obstacle_to_losing_voter(cluster, instance_id)
        or _obstacle_in_other_voters(cluster, instance_id)
        or _obstacle_in_record(cluster, instance_id)
        or _obstacle_in_duration(cluster, instance_id)
    )


def _obstacle_in_other_voters(cluster: FormedCluster, instance_id: InstanceId) -> str | None:
    for voter in diagnose(cluster.view).voters:
        if voter.instance != instance_id and not _can_take_more_clients(cluster, voter):
            return f"{voter.instance or voter.address} is unhealthy or overloaded too"
    return None


def _can_take_more_clients(cluster: FormedCluster, voter: MemberHealth) -> bool:
    has_signs_of_fault = voter.keeps_restarting or voter.instance in cluster.desired_record.faults
    return voter.state is MemberState.HEALTHY and not has_signs_of_fault


def _obstacle_in_record(cluster: FormedCluster, instance_id: InstanceId) -> str | None:
    own_entry = cluster.stored_record.fault_replacement
    is_retry = own_entry is not None and own_entry.instance == instance_id
    entries = (
        [cluster.stored_record.restart_replacement]
        if is_retry
        else [cluster.stored_record.restart_replacement, own_entry]
    )
    latest = max(filter(None, entries), key=lambda entry: entry.at, default=None)
    if latest:
        allowed_at = latest.at + REPLACEMENT_VALIDITY_S + REPLACEMENT_INTERVAL_S
        if cluster.view.observed_at < allowed_at:
            until = datetime.fromtimestamp(allowed_at, UTC)
            return f"{latest.instance} was replaced recently. The next one must wait until {until:%H:%M} UTC"

    has_dropped_timer = instance_id not in cluster.desired_record.faults
    if has_dropped_timer or not _with_replacement(cluster, instance_id).has_room():
        return Reason.RECORD_FULL.value
    return None


def _obstacle_in_duration(cluster: FormedCluster, instance_id: InstanceId) -> str | None:
    required_s = max(MIN_FAULT_S, cluster.policy.unresponsive_grace.total_seconds())
    timer = cluster.desired_record.faults[instance_id]
    if cluster.view.seconds_since(timer.since) < required_s:
        return f"the fault has not lasted {required_s / 60:.0f} minutes yet"
    return None


def _is_confirmed_now(cluster: FormedCluster, instance_id: InstanceId) -> bool:
    """Whether this observation shows the fault. A disk's timer also runs while there is no reading of it."""
    if cluster.desired_record.faults[instance_id].fault is not Fault.SLOW_DISK:
        return True  # the diagnosis reports exhausted connections only while no connection opens
    voter = cluster.membership.of(instance_id)
    return voter is not None and bool(has_failing_disk(cluster.view, cluster.membership, voter))


def _with_replacement(cluster: FormedCluster, instance_id: InstanceId) -> ClusterRecord:
    return replace(cluster.desired_record, fault_replacement=Replacement(instance_id, int(cluster.view.observed_at)))

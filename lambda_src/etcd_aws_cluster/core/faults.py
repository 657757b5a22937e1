"""Times the faults with which a voter takes part in the cluster, but fails its clients.

Such a voter never exceeds a grace period: it responds now and then, or it looks like a blocked network
(docs/contributing/decisions/0038 and 0039). An observation confirms a fault, ends it, or says nothing about it.
"""

from collections.abc import Mapping
from urllib.parse import urlsplit

from ..api.metrics import SLOW_SYNC_S
from ..api.symptoms import FAILING_SYNC_S, MIN_FAULT_S, Fault, Symptom
from .model import InstanceId, Lifecycle, Member, MemberStatus
from .record import ClusterRecord, FaultTimer
from .releases import minor_of
from .view import Membership, View

_MANY_OPEN_FILES = 0.9
"""The share of its limit above which a member may be out of connections by the next run."""
_MIN_CONFIRMATION_GAP_S = 45
"""A run can observe ten times a second, and each confirmation costs a write."""
_MAX_CONFIRMATION_GAP_S = 200
"""A cold start costs one reading of the metrics. After a longer gap, a disk may have been fast in between."""
_REPORTS_DEFRAGMENTATION_SINCE = (3, 5)
_NO_CONNECTION = frozenset({Symptom.HANGS, Symptom.UNREACHABLE})


def track_faults(view: View, previous: ClusterRecord, membership: Membership) -> Mapping[InstanceId, FaultTimer]:
    """Return the record's ``faults`` after this observation. An instance on standby is left to its operator."""
    faults = {}
    for voter in membership.voters:
        instance = view.group.find(membership.owners[voter.member_id])
        if instance is None or instance.lifecycle is Lifecycle.STANDBY:
            continue
        timer = _disk_timer(view, previous.faults.get(instance.instance_id), membership, voter)
        timer = _connections_timer(view, previous, instance.instance_id, _status_of(view, membership, voter), timer)
        if timer:
            faults[instance.instance_id] = timer
    return faults


def fault_of(view: View, record: ClusterRecord, instance_id: InstanceId | None) -> Fault | None:
    """Return how an instance's voter fails its clients; None if it is not known to."""
    timer = record.faults.get(instance_id) if instance_id else None
    if timer is None or timer.fault is Fault.MANY_OPEN_FILES:
        return None
    # Unless the member still takes part in the cluster, it may be frozen or dead. Its grace period decides then.
    if timer.fault is Fault.NO_CONNECTIONS and instance_id not in view.out_of_reach:
        return None
    return timer.fault


def has_failing_disk(view: View, membership: Membership, voter: Member) -> bool | None:
    """Whether a follower's syncs are very slow now, while those of all other voters are fast; None if unknown."""
    status = _status_of(view, membership, voter)
    if voter.member_id == membership.leader or _is_occupied(status):
        return False
    if status.recent_sync_s is not None and status.recent_sync_s <= FAILING_SYNC_S:
        return False

    other_syncs_s = [_status_of(view, membership, other).recent_sync_s for other in membership.voters if other != voter]
    if any(sync_s is not None and sync_s >= SLOW_SYNC_S for sync_s in other_syncs_s):
        return False  # load slows all disks
    if status.recent_sync_s is None or None in other_syncs_s or _may_defragment_unnoticed(status):
        return None
    return True


def _disk_timer(view: View, timer: FaultTimer | None, membership: Membership, voter: Member) -> FaultTimer | None:
    """Return a voter's timer after this reading of its disk. A timer for another fault stays, unless the disk fails."""
    now = int(view.observed_at)
    is_failing = has_failing_disk(view, membership, voter)
    if timer is None or timer.fault is not Fault.SLOW_DISK:
        return FaultTimer(Fault.SLOW_DISK, since=now, confirmed_at=now) if is_failing else timer

    # Once the fault has lasted long enough, only its end is recorded. A replacement may have to wait for hours.
    is_established = timer.confirmed_at - timer.since >= MIN_FAULT_S
    gap_s = now - timer.confirmed_at
    if is_failing is False:
        return None
    if is_established:
        return timer
    if abs(gap_s) > _MAX_CONFIRMATION_GAP_S:
        return FaultTimer(Fault.SLOW_DISK, since=now, confirmed_at=now) if is_failing else None
    if is_failing and gap_s >= _MIN_CONFIRMATION_GAP_S:
        return timer._replace(confirmed_at=now)
    return timer


def _connections_timer(
    view: View, previous: ClusterRecord, instance_id: InstanceId, status: MemberStatus, timer: FaultTimer | None
) -> FaultTimer | None:
    """Return a voter's timer after this attempt to connect to it. A connection that fails is no evidence by itself."""
    now = int(view.observed_at)
    fault = timer.fault if timer else None
    if status.symptom is Symptom.REFUSED:
        return None  # the process has ended

    if status.symptom in _NO_CONNECTION and not status.is_running:
        # One request also hangs if the network is blocked while it is under way. The next one needs a new connection.
        has_failed_before = previous.unresponsive_since.get(instance_id, now) < now
        hangs_again = status.symptom is Symptom.HANGS and has_failed_before
        if fault is not Fault.NO_CONNECTIONS and (hangs_again or fault is Fault.MANY_OPEN_FILES):
            return FaultTimer(Fault.NO_CONNECTIONS, since=now, confirmed_at=now)
        return timer

    if not status.is_running or fault is Fault.SLOW_DISK:
        return timer
    if fault is Fault.MANY_OPEN_FILES and (status.metrics is None or _has_many_open_files(status)):
        return timer
    return FaultTimer(Fault.MANY_OPEN_FILES, since=now, confirmed_at=now) if _has_many_open_files(status) else None


def _has_many_open_files(status: MemberStatus) -> bool:
    metrics = status.metrics
    if metrics is None or not metrics.max_open_files:
        return False
    return metrics.open_files >= _MANY_OPEN_FILES * metrics.max_open_files


def _is_occupied(status: MemberStatus) -> bool:
    """Whether a snapshot or a defragmentation is using the member's disk."""
    return status.metrics is not None and (status.metrics.is_sending_snapshot or status.metrics.is_defragmenting)


def _may_defragment_unnoticed(status: MemberStatus) -> bool:
    """Whether the member has no metric for a defragmentation, and reports no status, as during one."""
    has_metric = (minor_of(status.version) or (0, 0)) >= _REPORTS_DEFRAGMENTATION_SINCE
    return not has_metric and status.cluster_id is None


def _status_of(view: View, membership: Membership, voter: Member) -> MemberStatus:
    """Return a voter's status. If its login fails, it does not report its ID, and is found by its address."""
    if voter.member_id in membership.answering:
        return membership.answering[voter.member_id]

    instance = view.group.find(membership.owners[voter.member_id])
    for status in view.statuses:
        if instance and status.cluster_id is None and urlsplit(status.endpoint).hostname == instance.private_ip:
            return status
    return MemberStatus(endpoint="")

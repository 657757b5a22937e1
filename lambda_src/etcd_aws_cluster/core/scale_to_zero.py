"""The rules for a group that is deleted or scaled to zero. Scaling to zero keeps the data (decision 0024)."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

from . import actions
from .actions import Act, Decision, Reason, Refuse, Settled, Wait
from .etcd_alarms import is_corruption, is_write_fence, write_fence
from .formation import complete, conclude_if_formed
from .model import LEAVING, Result, Transition
from .policy import Policy
from .publish import current_record, discards_data, requested_restore, retire
from .record import ClusterRecord, FinalSnapshot, RecordState, Restore
from .view import FormedCluster, Membership, View, recorded_membership

_SNAPSHOT_TIMEOUT = timedelta(minutes=16)
"""The backup function runs for 15 minutes at most."""


def release_empty_group(view: View, policy: Policy) -> Decision | None:
    """Let all instances terminate if the group is being deleted or is scaled to zero.

    First the data is saved, unless it is to be discarded, and the record is marked as retired. Then the instances are
    released from their lifecycle hooks one by one.
    """
    if not _is_shutting_down(view):
        return None
    record = view.stored.record
    if record and record.state is not RecordState.RETIRED:
        return _retire_cluster(view, policy, record)

    is_data_discarded = view.group.is_deleting or discards_data(view)
    if not is_data_discarded and not requested_restore(view) and _may_have_unrecorded_data(view):
        return None  # keep the instances. Later rules adopt their cluster, or report why they cannot

    release = _release_next_instance(view)
    if release:
        return release

    if record and record.restore and not is_data_discarded:
        detail = f"it will start from the snapshot {record.restore.key} (S3 version {record.restore.version})"
        return Settled(reason=Reason.GROUP_SHUTDOWN, detail=detail)
    return Settled(reason=Reason.GROUP_SHUTDOWN)


def resume_writes(cluster: FormedCluster) -> Decision | None:
    """Disarm a write fence that is no longer needed, for example because the group was scaled up again.

    First announce the disarming in the record (``resuming``). A concurrent controller may be about to shut the cluster
    down, trusting that writes are still blocked. After the announcement, its update of the record is ignored as stale.
    """
    fences = [alarm for alarm in cluster.membership.alarms() if is_write_fence(alarm)]
    if not fences:
        return None
    fence = min(fences, key=lambda alarm: alarm.member_id)

    attempt = fence.member_id % 2**32  # write_fence puts the snapshot attempt into the lower 32 bits
    if cluster.record.resuming != attempt:
        announcement = replace(cluster.current, resuming=attempt)
        return Act(action=actions.PublishRecord(announcement), reason=Reason.WRITES_RESUMED)
    return Act(action=actions.DisarmAlarm(fence), reason=Reason.WRITES_RESUMED)


def is_saved(membership: Membership, snapshot: FinalSnapshot) -> bool:
    """Whether the snapshot has all data: every healthy voter still blocks writes, and is at the snapshot's revision."""
    fence = write_fence(snapshot.attempt)
    statuses = membership.healthy_statuses()
    return all(fence in (status.alarms or ()) and status.revision == snapshot.revision for status in statuses)


def final_snapshot_result(view: View, record: ClusterRecord) -> FinalSnapshot:
    """Return the backup function's report on the current attempt, or an empty report whose ``attempt`` is 0."""
    snapshot = view.stored.final_snapshot
    current_attempt = record.saving
    if snapshot and snapshot.attempt == current_attempt:
        return snapshot
    return FinalSnapshot(attempt=0)


def final_snapshot_error(view: View, record: ClusterRecord, snapshot: FinalSnapshot) -> str | None:
    """Return why the current attempt has failed; None if it has succeeded or may still succeed."""
    if snapshot.error:
        return snapshot.error

    # A report without an S3 key means that the backup function has started, but has stored nothing yet.
    is_in_progress = snapshot.attempt and not snapshot.key
    began_at = record.saving  # an attempt's number is the time at which it began
    is_overdue = view.observed_at - began_at >= _SNAPSHOT_TIMEOUT.total_seconds()
    if is_in_progress and is_overdue:
        return "the snapshot took too long"
    return None


def request_final_snapshot(
    view: View, current: ClusterRecord, attempt: int, error: str | None, reason: Reason
) -> Act | None:
    """Return the next step towards a final snapshot: record a new attempt, or call the backup function for it.

    Each run makes at most one request. Return None if there is nothing more to do in this run.

    Args:
        current: The record as it should be now. A new attempt is stored in it.
        attempt: The current attempt; 0 if there is none.
        error: Why the current attempt has failed, if it has.
    """
    if not attempt:
        return _begin_attempt(view, current, attempt, reason, detail="")
    is_requested_in_this_run = view.asked_for == attempt
    if is_requested_in_this_run:
        return None
    if error:
        return _begin_attempt(view, current, attempt, reason, detail=error)

    report = view.stored.final_snapshot
    if report and report.attempt == attempt:
        return None  # the backup function has already started on this attempt
    return Act(action=actions.RequestLastSnapshot(attempt), reason=reason)


def _begin_attempt(view: View, record: ClusterRecord, current_attempt: int, reason: Reason, *, detail: str) -> Act:
    """Return the action that stores the number of a new attempt at a final snapshot in the record."""
    begun = replace(record, saving=next_attempt(view, current_attempt))
    return Act(action=actions.PublishRecord(begun), reason=reason, detail=detail)


def next_attempt(view: View, current_attempt: int) -> int:
    """Return the number of a new attempt at a final snapshot: the current time, but higher than any earlier number.

    An earlier attempt may have begun in the same second. The number identifies the write fence, so it must be unique.
    """
    reported_attempt = view.stored.final_snapshot.attempt if view.stored.final_snapshot else 0
    return max(int(view.observed_at), current_attempt + 1, reported_attempt + 1)


def is_unwritten(membership: Membership) -> bool:
    """Whether nothing was ever written to the cluster. A new cluster starts at revision 1."""
    return all(status.revision == 1 for status in membership.healthy_statuses())


def _release_next_instance(view: View) -> Act | None:
    """Let the next waiting instance terminate. Return None if no instance waits at a lifecycle hook."""
    terminating = view.waiting(Transition.TERMINATING)
    if terminating:
        return complete(terminating[0], Transition.TERMINATING, Result.CONTINUE, Reason.GROUP_SHUTDOWN)

    launching = view.waiting(Transition.LAUNCHING)
    if launching:
        return complete(launching[0], Transition.LAUNCHING, Result.ABANDON, Reason.GROUP_SHUTDOWN)
    return None


def _retire_cluster(view: View, policy: Policy, record: ClusterRecord) -> Decision | None:
    """Mark the cluster as shut down for good, so that its instances can terminate.

    A running cluster needs a final snapshot first, unless its data is discarded or replaced by a requested restore.
    Without a quorum, no final snapshot can be taken. A later rule then refuses, and the instances keep waiting.
    """
    if view.group.is_deleting or discards_data(view):
        return Act(action=retire(record, None), reason=Reason.GROUP_SHUTDOWN)

    request = requested_restore(view)
    if record.state is RecordState.NEW:
        # A cluster that is still forming has no new data, so it needs no final snapshot. But it may have just formed.
        # Then it is recorded as formed instead, and a later call saves its data.
        retirement = Act(action=retire(record, request or record.restore), reason=Reason.GROUP_SHUTDOWN)
        return conclude_if_formed(view, record) or retirement
    if view.is_paused:
        return None  # the cluster keeps running
    if request:
        return Act(action=retire(record, request), reason=Reason.GROUP_SHUTDOWN)

    membership = recorded_membership(view)
    if membership is None:
        return None
    return _save_data(view, policy, record, membership)


def _save_data(view: View, policy: Policy, record: ClusterRecord, membership: Membership) -> Decision:
    """Request the final snapshot, and mark the cluster as shut down once the snapshot is stored.

    If no snapshot can be stored, the cluster is shut down only if nothing was ever written to it.
    """
    attempt = record.saving
    snapshot = final_snapshot_result(view, record)
    obstacle = _snapshot_obstacle(policy, membership)
    if attempt and snapshot.key and not obstacle and is_saved(membership, snapshot):
        restore = Restore(key=snapshot.key, version=snapshot.version, requested_at=attempt)
        skipped_checks = snapshot.skipped
        detail = f"{snapshot.key} {snapshot.version} {skipped_checks}".rstrip()
        return Act(action=retire(record, restore), reason=Reason.DATA_SAVED, detail=detail)

    if obstacle:
        error: str | None = obstacle
    elif snapshot.key:
        error = "something was written after the snapshot"
    else:
        error = final_snapshot_error(view, record, snapshot)
    if error and is_unwritten(membership):
        return Act(action=retire(record, None), reason=Reason.NOTHING_TO_SAVE)

    # With an obstacle no attempt can succeed. The first attempt is still recorded, to note when the waiting began.
    if not attempt or not obstacle:
        current = current_record(view, record, membership)
        next_step = request_final_snapshot(view, current, attempt, error, Reason.SAVING_DATA)
        if next_step:
            return next_step
    return _wait_for_snapshot(view, policy, record, error)


def _wait_for_snapshot(view: View, policy: Policy, record: ClusterRecord, error: str | None) -> Wait | Refuse:
    """Wait for the final snapshot, or refuse if it has failed or is overdue. Report when the hooks time out."""
    attempt_began_at = record.saving
    waiting_since = min(record.leaving_since.values(), default=attempt_began_at)
    hook_deadline = datetime.fromtimestamp(waiting_since, UTC) + policy.longest_hook
    situation = error or "the snapshot is being taken"
    detail = f"{situation}. AWS delays the instances' termination until {hook_deadline:%Y-%m-%d %H:%M} UTC"

    if error or view.seconds_since(waiting_since) >= _SNAPSHOT_TIMEOUT.total_seconds():
        return Refuse(reason=Reason.DATA_NOT_SAVED, detail=detail)
    return Wait(reason=Reason.SAVING_DATA, detail=detail)


def _may_have_unrecorded_data(view: View) -> bool:
    """Whether a cluster that the record does not describe may hold data, for example after the record was deleted."""
    record = view.stored.record
    if record is None:
        is_record_invalid = bool(view.stored.error)  # rather than missing, so it may describe a cluster
        return is_record_invalid or bool(view.answering())

    # A cluster that never formed has no ID in the record, so the recorded members are recognized by address too.
    recorded_hosts = {urlsplit(url).hostname for member in record.members for url in member.peer_urls}
    unrecorded = (status for status in view.answering() if urlsplit(status.endpoint).hostname not in recorded_hosts)
    # A cluster at revision 1 was never written to, so it has no data to lose.
    return any(status.cluster_id != record.cluster_id and status.revision != 1 for status in unrecorded)


def _snapshot_obstacle(policy: Policy, membership: Membership) -> str | None:
    """Return why no attempt at a final snapshot can succeed; None if one can."""
    if any(map(is_corruption, membership.alarms())):
        return "the members' data differs, so a snapshot may be corrupt"
    if not policy.has_backups:
        return "backups are disabled, so no final snapshot can be taken"
    return None


def _is_shutting_down(view: View) -> bool:
    """Whether the group is being deleted, or is scaled to zero and all its instances are leaving or terminated."""
    group = view.group
    if group.is_deleting:
        return True
    if group.desired > 0:
        return False

    for instance in group.instances:
        if instance.lifecycle not in LEAVING and not group.ec2_state(instance.instance_id).is_ending:
            return False

    # Auto Scaling can return an outdated, empty list of instances. So if it does not list a recorded member's instance,
    # EC2 has to confirm that the instance is terminated.
    members = view.stored.record.members if view.stored.record else ()
    unlisted_ids = [member.instance for member in members if group.find(member.instance) is None]
    return all(instance_id and group.ec2_state(instance_id).is_ending for instance_id in unlisted_ids)

"""Saves a cluster's data before its stack is deleted (docs/contributing/decisions/0032).

A healthy cluster is stopped, so the controller fences (blocks) its writes and takes the verified final snapshot. If the
controller cannot do that, the command takes an unfenced snapshot, during which writes continue.

This needs only the permissions that docs/permissions.md lists for ``destroy``. Reading the status is optional.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from boto3.session import Session
from botocore.exceptions import BotoCoreError

from etcd_aws_cluster.api.payloads import Status
from etcd_aws_cluster.api.record_summary import RecordSummary
from etcd_aws_cluster.api.snapshots import REPLACED

from ...client.backups import BackupClient, ReplacedData, RestorePoint
from ...client.functions import status_reader
from ...client.group import describe_group, has_served
from ...client.health import is_restoring
from ...client.progress import Progress
from ...client.record import read_record
from ...client.unfenced_snapshot import UnfencedSnapshot
from ...console import Consent
from ...errors import CommandError
from .stop_watch import ENDED, CannotFenceError, SnapshotFailedError, StopWatch, obstacle_to_fence

_MAX_COPY_S = 15 * 60
"""S3 replicates most objects within this time."""


class _Unfenced(NamedTuple):
    """The outcome of taking a snapshot without a write fence.

    Attributes:
        name: The snapshot with the newest data. None if there is no snapshot.
        can_be_fenced: Whether the snapshot has shown a quorum and consistent data, which the controller's fence needs.
    """

    name: str | None
    can_be_fenced: bool


class FinalData:
    """The data of one cluster whose stack is about to be deleted.

    Attributes:
        has_stopped: Whether ``save`` has left the cluster stopped, so that no write can follow its snapshot.
    """

    def __init__(self, session: Session, cluster: str, consent: Consent, say: Callable[[str], object]) -> None:
        self.has_stopped = False
        self._cluster = cluster
        self._consent = consent
        self._say = say
        self._autoscaling = session.client("autoscaling")
        self._ssm = session.client("ssm")
        self._backups = BackupClient(session, cluster)
        self._unfenced = UnfencedSnapshot(session, cluster, consent, say)
        self._read_status = status_reader(session, cluster)
        self._progress = Progress(self._read_status, say)

    def is_unsaved(self, group: Mapping[str, Any]) -> bool:
        """Whether an instance of the group may have data that no snapshot has."""
        if not group["Instances"]:
            return False
        try:
            record = self._record()
        except CommandError:  # the record is damaged, so assume the worst
            return True

        if record is None:  # no cluster has formed, or somebody has deleted the record
            return any(not instance["LifecycleState"].startswith("Pending") for instance in group["Instances"])

        is_same_group = record.group_arn == group["AutoScalingGroupARN"]
        if is_same_group and record.has_cluster:
            return True

        # The record shows no cluster in this group, but somebody may have overwritten it. So assume that every instance
        # that has been in service has unsaved data, except the members of a cluster that the controller has ended.
        ended = record.instances if is_same_group and record.is_retired else frozenset()
        return any(has_served(instance) and instance["InstanceId"] not in ended for instance in group["Instances"])

    def save(self, group: Mapping[str, Any]) -> str | None:
        """Save the cluster's data, and return the name of the snapshot with that data, or None if there is none.

        If possible, stop the cluster, so that the controller blocks (fences) writes and takes the final snapshot.
        Otherwise take a snapshot while writes continue.

        Raises:
            CommandError: Data would be lost, and the operator did not agree. The cluster keeps running.
        """
        if not self.is_unsaved(group):
            self.has_stopped = group["DesiredCapacity"] == 0
            return self._snapshot_of_stopped_cluster(group)

        status = self._status()
        obstacle = obstacle_to_fence(status) if status else None
        if "Status" in group:  # AWS sets this key only while it deletes the group, and then refuses to resize the group
            obstacle = "the Auto Scaling group is being deleted"
        if obstacle:
            self._say(f"Writes cannot be stopped before the final snapshot, because {obstacle}.")
            # size_zero is the reason, if any, why the group must not be scaled to 0.
            is_blocked_by_restore = status and is_restoring(status) and obstacle == status.get("size_zero")
            if is_blocked_by_restore:  # a restore ends within minutes, so waiting may help
                self._consent.accept("lose the newest writes", "Wait until the restore has ended, or add --force")
            return self._take_unfenced(group).name

        # After etcd-aws discard, the controller takes no final snapshot. If in doubt, take one before the stop.
        may_be_discarded = status is None or "discarded_until" not in status  # stacks up to 0.4.0 omit the key
        fallback_snapshot = None
        if may_be_discarded:
            fallback_snapshot, can_be_fenced = self._take_unfenced(group)
            if not can_be_fenced:
                return fallback_snapshot
        return self._stop(group) or fallback_snapshot

    def wait_for_copy(self, snapshot: str) -> None:
        """Wait a limited time until S3 has replicated a snapshot to ``backup_copy``."""
        deadline = time.monotonic() + _MAX_COPY_S

        def state() -> str:
            if snapshot.startswith(REPLACED):
                raise CommandError(f"S3 does not replicate snapshots named {REPLACED}")
            if self._backups.is_copied(snapshot):
                return "complete"
            if time.monotonic() > deadline:
                raise CommandError(f"S3 has not replicated the snapshot within {_MAX_COPY_S // 60} minutes")
            return "waiting for S3"

        try:
            self._progress.wait("Copy of the final snapshot", state, until="complete")
        except CommandError as error:
            self._say(f"Warning: the final snapshot may be only in the cluster's own bucket: {error}")

    def restore_instructions(self, snapshot: str) -> str:
        """Return the steps that bring the data back after the stack is deleted."""
        try:
            bucket = self._backups.bucket()
        except CommandError:
            bucket = "BUCKET"
        return (
            "To restore the data later:\n"
            f'  1. Add "etcd:backup_bucket": "{bucket}" to the settings, remove etcd:backup_copy and '
            "etcd:backup_copy_kms_key if they are set, and deploy.\n"
            f"  2. etcd-aws restore {self._cluster} {snapshot}"
        )

    def _status(self) -> Status | None:
        """Return the status, or None if it cannot be read. The operator may lack the permission."""
        with suppress(CommandError, BotoCoreError):
            return self._read_status()
        return None

    def _stop(self, group: Mapping[str, Any]) -> str | None:
        """Have the controller stop the cluster, and return the name of the final snapshot.

        If that snapshot fails and the operator does not agree to continue without it, cancel the stop.
        """
        self._say("Stopping the cluster. If you interrupt this command now, the cluster stays stopped with its data.")
        self._resize(0, 0)
        try:
            self._release_instances(group)
            return self._wait_for_final_snapshot(group)
        except CommandError as error:
            if group["DesiredCapacity"] == 0 or self._group()["DesiredCapacity"] > 0:
                raise  # there is nothing to cancel: the size was 0 before, or somebody has raised it again
            self._resize(group["MinSize"], group["DesiredCapacity"])
            raise CommandError(
                f"{error}\nThe stop is cancelled. The controller lets writes resume, and replaces the instances one by "
                "one."
            ) from error

    def _release_instances(self, group: Mapping[str, Any]) -> None:
        """Make sure that a group at size 0 terminates all its instances.

        Resume its suspended processes, and terminate the instances that scaling in skips, such as those on standby.
        """
        if group["SuspendedProcesses"]:
            self._autoscaling.resume_processes(AutoScalingGroupName=self._cluster)
        for instance in group["Instances"]:
            survives_scale_in = instance.get("ProtectedFromScaleIn") or instance["LifecycleState"] != "InService"
            if has_served(instance) and survives_scale_in:
                self._autoscaling.terminate_instance_in_auto_scaling_group(
                    InstanceId=instance["InstanceId"], ShouldDecrementDesiredCapacity=False
                )

    def _wait_for_final_snapshot(self, group: Mapping[str, Any]) -> str | None:
        """Wait for the stop, and return its snapshot's name. If the controller fails, take a snapshot directly."""
        watch = StopWatch(self._record, self._group, self._status)
        try:
            self._progress.wait("The cluster", watch.describe, until=ENDED)
        except SnapshotFailedError as error:
            self._say(f"The final snapshot failed: {error}")
            self._consent.accept(
                "continue without a verified final snapshot", "To continue without one, add --force", error
            )
            return self._take_unfenced(group).name
        except CannotFenceError as error:
            self._say(f"The controller cannot take the final snapshot, because {error}.")
            return self._take_unfenced(group).name
        self.has_stopped = True
        return self._snapshot_of_stopped_cluster(group)

    def _take_unfenced(self, group: Mapping[str, Any]) -> _Unfenced:
        """Take a snapshot without blocking (fencing) writes. If that fails, fall back to the newest backup.

        Returns:
            The snapshot's name, and whether the cluster is healthy enough for a snapshot with blocked writes.

        Raises:
            CommandError: Data would be lost, and the operator did not agree.
        """
        backup = None
        with suppress(CommandError):
            backup = self._backups.find({})  # the newest restore point
        if backup and not backup.has_quorum:  # has_quorum describes the live cluster, not the backup
            return _Unfenced(self._take_without_quorum(group, backup), can_be_fenced=False)

        taken = self._unfenced.take(group, kind="manual")
        if taken is None:  # it has failed, and the operator has accepted that
            return _Unfenced(backup.name if backup else None, can_be_fenced=False)
        self._accept_missing_data(group, taken)
        return _Unfenced(taken.snapshot.name, can_be_fenced=taken.has_quorum and not taken.members_differ)

    def _take_without_quorum(self, group: Mapping[str, Any], backup: RestorePoint) -> str:
        """Take a snapshot of a surviving member. Return its name, or the backup's if it fails or is older."""
        has_changes_after_snapshot = backup.needs_assembly
        if has_changes_after_snapshot:
            self._say(
                f"The continuous backup has writes that are newer than {backup.name}. A new stack will be "
                f"unable to read them. To keep them, first run: etcd-aws backup {self._cluster} --out FILE "
                "--at now"
            )

        # The member may have older data than the backups, so use the kind that a restore never selects by default.
        survivor = self._unfenced.take(group, kind="replaced")
        if survivor is None:
            return backup.name
        self._accept_missing_data(group, survivor)
        if survivor.is_behind(backup):
            self._say("The newest backup has newer data than the members that responded, so it is the one to restore.")
            return backup.name

        # The survivor is not behind, so take its snapshot again as the kind that a restore selects by default.
        with suppress(CommandError):
            survivor = self._backups.take_final("manual")
        return survivor.snapshot.name

    def _accept_missing_data(self, group: Mapping[str, Any], snapshot: ReplacedData) -> None:
        """Have the operator accept the loss of data that other members may have and the snapshot lacks."""
        self._unfenced.accept_unread_members(group, snapshot)
        if snapshot.members_differ:
            remedy = "Repair the cluster first (etcd-aws explain Corrupt), or add --force"
            self._consent.accept("lose any data that only the other members have", remedy)

    def _snapshot_of_stopped_cluster(self, group: Mapping[str, Any]) -> str | None:
        """Return the name of the snapshot with the data of the group's stopped cluster, or None if there is none."""
        try:
            record = self._record()
        except CommandError:
            return None
        if record is None or record.group_arn != group["AutoScalingGroupARN"] or record.has_cluster:
            return None

        # next_snapshot is what the next cluster starts from: normally the final snapshot. During a restore it is the
        # data being restored, and the final snapshot is in restore.replaced.
        restore = record.restore_progress
        if restore and restore.is_running:
            return restore.replaced or None
        if record.next_snapshot is None:
            return None

        key, version = record.next_snapshot
        with suppress(CommandError):
            for snapshot in self._backups.list():
                if snapshot.version == version:
                    return snapshot.name
        return f"{key}@{version}"  # the list with the snapshots' usual names is unavailable, or lacks this one

    def _resize(self, minimum: int, desired: int) -> None:
        self._autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=self._cluster, MinSize=minimum, DesiredCapacity=desired
        )

    def _record(self) -> RecordSummary | None:
        return read_record(self._ssm, self._cluster)

    def _group(self) -> Mapping[str, Any]:
        return describe_group(self._autoscaling, self._cluster)

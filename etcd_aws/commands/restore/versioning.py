"""Keeps a restore from reading other data than the operator has confirmed, in a bucket without versioning.

Each snapshot there overwrites the previous one of its kind. A restore itself stores ``replaced.db``, and the schedule
stores ``hourly.db`` and ``daily.db`` for as long as the cluster has a quorum.
"""

from __future__ import annotations

from etcd_aws_cluster.api.snapshots import NULL_VERSION, REPLACED
from etcd_aws_cluster.core.stored.record import ClusterRecord
from etcd_aws_cluster.core.stored.stage import has_cluster

from ...client.backups import SCHEDULED, BackupClient, RestorePoint
from ...client.status import Status
from ...console import Consent
from ...errors import CommandError
from ...messages.versioning import enable_versioning_command
from .target import Target


def check_versioning(
    target: Target, backups: BackupClient, consent: Consent, point: RestorePoint, *, has_running_member: bool
) -> None:
    """Refuse a snapshot that could be overwritten before the new instances read it. Call this before any is taken.

    Raises:
        CommandError: The restore must not begin. Nothing was changed.
    """
    snapshot = point.snapshot
    if snapshot.version != NULL_VERSION or point.is_survivor:
        return

    restore_overwrites = snapshot.key == REPLACED and (has_running_member or point.live_cluster_has_quorum)
    schedule_overwrites = snapshot.key in SCHEDULED and point.live_cluster_has_quorum
    if not (restore_overwrites or schedule_overwrites) or not backups.is_overwriting():
        return

    writer = "this restore's final snapshot" if restore_overwrites else "the next scheduled snapshot"
    problem = f"{snapshot.name} could be overwritten by {writer}: the bucket's versioning is not enabled"
    remedy = _remedy(target.name, backups, point)
    if restore_overwrites:  # the data to recover would certainly be lost, so there is no way to agree
        raise CommandError(f"nothing was changed, because {problem}.\n{remedy}")

    target.say(f"Warning: {problem}. The cluster would then get newer data than you have chosen.\n{remedy}")
    consent.accept("restore it anyway", "Follow the steps above, or add --force")


def has_running_member(status: Status | None, record: ClusterRecord | None) -> bool:
    """Whether a member could send a final snapshot. Without the status, any member of a formed cluster could."""
    if status is None:
        return has_cluster(record)
    return any(member["running"] for member in status.members or ())


def _remedy(cluster: str, backups: BackupClient, point: RestorePoint) -> str:
    """Return the steps that restore the same data safely. They name it, because the latest data will differ."""
    name = f"revision={point.revision}" if point.has_changes_to_apply else point.snapshot.name
    if point.live_cluster_has_quorum:
        commands = [
            enable_versioning_command(backups.bucket_for_messages()),
            f"etcd-aws backup {cluster}",
            f"etcd-aws restore {cluster} {name}",
        ]
    else:  # without a quorum, etcd-aws backup cannot show that versioning is enabled
        commands = [
            f"etcd-aws backup {cluster} --out {cluster}-restore.db --at {name}",
            f"etcd-aws restore {cluster} --from {cluster}-restore.db",
        ]

    steps = [f"  {number}. {command}" for number, command in enumerate(commands, start=1)]
    return "\n".join(["To restore it safely:", *steps])

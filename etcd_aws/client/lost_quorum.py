"""Chooses the remedy for a loss of quorum, which depends on whether the lost voters can return."""

from __future__ import annotations

from typing import NamedTuple

from etcd_aws_cluster.api.alarms import ALARMS
from etcd_aws_cluster.api.loss import GONE_STATES
from etcd_aws_cluster.api.stage import StopObstacle
from etcd_aws_cluster.api.symptoms import Symptom

from .health import obstacle_to_confirming_quorum
from .status import Status

_EXPLAIN_ALARM = "etcd-aws explain QuorumLost"


class Remedy(NamedTuple):
    """What the operator should do first, and the one command to run then."""

    first_step: str
    command: str = _EXPLAIN_ALARM


_REMEDIES_WHILE_UNCONFIRMED = {
    Symptom.SLOW: Remedy("The members are slow.", "etcd-aws explain docs/runbook.md#a-member-is-slow"),
    Symptom.HANGS: Remedy(
        "etcd is frozen or out of connections.", "etcd-aws explain docs/runbook.md#a-client-leaks-connections"
    ),
    Symptom.UNREACHABLE: Remedy(
        "Undo the last change to security groups, routes or network ACLs, and check the instances."
    ),
    Symptom.NO_CREDENTIALS: Remedy(
        "The controller cannot get its certificate or password. Repair what the error below names."
    ),
    Symptom.LOGIN_REJECTED: Remedy(
        "etcd rejects the controller.", "etcd-aws explain docs/runbook.md#certificates-and-users"
    ),
}


def remedy(status: Status) -> Remedy:
    """Return what the operator should do about the alarm QuorumLost."""
    if status.is_restoring:
        return Remedy("Wait for the restore that is running.", f"etcd-aws status {status.cluster} --watch")
    if symptom := obstacle_to_confirming_quorum(status):
        step, command = _REMEDIES_WHILE_UNCONFIRMED[symptom]
        return Remedy(f"Terminate nothing, and do not restore while clients can write. {step}", command)
    return _remedy_after_loss(status)


def _remedy_after_loss(status: Status) -> Remedy:
    voters = [member for member in status.members or () if member["role"] != "learner"]
    terminated = sum(voter["instance_state"] in GONE_STATES for voter in voters)
    quorum = len(voters) // 2 + 1
    may_recover = len(voters) - terminated >= quorum
    has_backups = status.stop_obstacle is not StopObstacle.NO_BACKUPS
    if may_recover or not voters:
        if has_backups:
            return Remedy(ALARMS["QuorumLost"].first.format(cluster=status.cluster))
        return Remedy("Terminate nothing, because the cluster has no backups. If instances are stopped, start them.")

    cause = f"The quorum cannot return, with {terminated} of {len(voters)} voters terminated."
    if has_backups:
        return Remedy(f"{cause} Terminate nothing, and restore the newest data.", f"etcd-aws restore {status.cluster}")
    if terminated == len(voters):
        return Remedy(
            f"{cause} The cluster has no backups. Look for a volume that has outlived its instance.",
            "etcd-aws explain docs/restore.md#one-volume-is-left",
        )
    return Remedy(
        f"{cause} The cluster has no backups, so terminate nothing, and save a member's data by hand.",
        "etcd-aws explain docs/restore.md#save-a-members-data-by-hand",
    )

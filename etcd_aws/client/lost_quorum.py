"""Chooses the first step after a loss of quorum, which depends on whether the lost voters can return."""

from __future__ import annotations

from etcd_aws_cluster.api.alarms import ALARMS
from etcd_aws_cluster.api.loss import GONE_STATES
from etcd_aws_cluster.api.stage import StopObstacle
from etcd_aws_cluster.api.symptoms import Symptom

from .health import SAVE_BY_HAND, obstacle_to_confirming_quorum
from .status import Status

_RESCUE_VOLUME = "etcd-aws explain docs/restore.md#one-volume-is-left"
_STEPS_WHILE_UNCONFIRMED = {
    Symptom.SLOW: "The members are slow: etcd-aws explain docs/runbook.md#a-member-is-slow",
    Symptom.HANGS: "etcd is frozen or out of connections: etcd-aws explain docs/runbook.md#a-client-leaks-connections",
    Symptom.UNREACHABLE: "Undo the last change to security groups, routes or network ACLs, and check the instances.",
    Symptom.NO_CREDENTIALS: "The controller cannot get its certificate or password. Repair what the error below names.",
    Symptom.LOGIN_REJECTED: "etcd rejects the controller: etcd-aws explain docs/runbook.md#certificates-and-users",
}


def first_step(status: Status) -> str:
    """Return what the operator should do first about the alarm QuorumLost."""
    if status.is_restoring:
        return "Wait for the restore that is running."
    if symptom := obstacle_to_confirming_quorum(status):
        return f"Terminate nothing, and do not restore while clients can write. {_STEPS_WHILE_UNCONFIRMED[symptom]}"
    return _step_after_loss(status)


def _step_after_loss(status: Status) -> str:
    voters = [member for member in status.members or () if member["role"] != "learner"]
    terminated = sum(voter["instance_state"] in GONE_STATES for voter in voters)
    quorum = len(voters) // 2 + 1
    may_recover = len(voters) - terminated >= quorum
    has_backups = status.stop_obstacle is not StopObstacle.NO_BACKUPS
    if may_recover or not voters:
        if has_backups:
            return ALARMS["QuorumLost"].first.format(cluster=status.cluster)
        return "Terminate nothing, because the cluster has no backups. If instances are stopped, start them."

    cause = f"The quorum cannot return, with {terminated} of {len(voters)} voters terminated."
    if has_backups:
        return f"{cause} Terminate nothing, and restore the newest data: `etcd-aws restore {status.cluster}`."
    if terminated == len(voters):
        return f"{cause} The cluster has no backups. If a volume has outlived its instance: {_RESCUE_VOLUME}"
    return f"{cause} The cluster has no backups, so terminate nothing. {SAVE_BY_HAND}"

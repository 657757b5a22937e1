"""Chooses the remedy for a loss of quorum, which depends on whether the lost voters can return."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from etcd_aws_cluster.api.alarms import ALARMS
from etcd_aws_cluster.api.loss import GONE_STATES
from etcd_aws_cluster.api.stage import StopObstacle
from etcd_aws_cluster.api.symptoms import Symptom

from .health import list_voters, may_have_unconfirmed_quorum
from .status import Status

_EXPLAIN_ALARM = "etcd-aws explain QuorumLost"
_EXPLAIN_SLOW = "etcd-aws explain docs/runbook.md#a-member-is-slow"


class Remedy(NamedTuple):
    """What the operator should do first, and the one command to run then."""

    first_step: str
    command: str = _EXPLAIN_ALARM


_REMEDIES_WHILE_UNCONFIRMED: Mapping[str | None, Remedy] = {
    Symptom.SLOW: Remedy("The members are slow.", _EXPLAIN_SLOW),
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
    if may_have_unconfirmed_quorum(status):
        step, command = _remedy_while_unconfirmed(status)
        return Remedy(f"Terminate nothing, and do not restore while clients can write. {step}", command)
    # The alarm outlasts an outage by some minutes. It also fires if a cluster serves quorum reads but commits nothing.
    if status.failure_tolerance is not None and status.failure_tolerance >= 0:
        return Remedy(
            "A quorum responds now, so do not restore. If clients can write, the alarm clears within minutes. "
            "Otherwise check the disks.",
            _EXPLAIN_SLOW,
        )
    return _remedy_after_loss(status)


def _remedy_while_unconfirmed(status: Status) -> Remedy:
    """Return the remedy for the most common symptom of the unhealthy voters."""
    symptoms = [voter.get("symptom") for voter in list_voters(status) if not voter["healthy"]]
    for symptom, _count in Counter(symptoms).most_common():
        if symptom in _REMEDIES_WHILE_UNCONFIRMED:
            return _REMEDIES_WHILE_UNCONFIRMED[symptom]
    return Remedy("Repair what the errors below name.")


def _remedy_after_loss(status: Status) -> Remedy:
    voters = list_voters(status)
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

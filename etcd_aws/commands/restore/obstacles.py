"""Checks before the question that the Auto Scaling group can replace the cluster's instances.

A cluster that accepts writes is not ended if its successor may be unable to start. If the cluster is down anyway, the
same facts are only warnings. If its state is unknown, failed launches and suspended processes need ``--force``, but
nothing is refused, because dead hosts look like unreachable ones. The controller repeats the checks that it can
(``core/rules/restore_checks.py``).
"""

from datetime import datetime, timedelta

from etcd_aws_cluster.api.diagnosis import Service
from etcd_aws_cluster.api.names import LAUNCH_AND_TERMINATE
from etcd_aws_cluster.core.rules.restore_checks import refresh_obstacle

from ...client.backups import RestorePoint
from ...client.group import suspension_blocker, termination_blockers
from ...client.health import has_restarting_majority
from ...client.status import Status
from ...console import Consent
from ...errors import CommandError
from .target import Target

_RECENT_LAUNCH = timedelta(hours=1)


def check_group(
    target: Target, consent: Consent, status: Status | None, point: RestorePoint, *, is_by_controller: bool
) -> None:
    """Refuse the restore, or warn, if the group may be unable to replace the instances.

    Args:
        is_by_controller: Whether the restore continues without the command, and so can wait for a repair of the group.

    Raises:
        CommandError: The restore must not begin. Nothing was changed.
    """
    accepts_writes = point.live_cluster_has_quorum and (status is None or status.accepts_writes)
    may_be_stalled = is_by_controller and status is not None and _may_be_stalled(status)
    is_working = accepts_writes and not may_be_stalled

    _check_replacement(target, status, may_be_suspended=is_by_controller and not is_working)

    # Without a confirmed quorum, the controller does not refuse a suspension either.
    is_unconfirmed = status is not None and not point.live_cluster_has_quorum and _may_serve_clients(status)
    if is_unconfirmed and (suspension := suspension_blocker(target.group())):
        consent.accept(
            "end a cluster that may still serve its clients",
            f"The cluster may still serve its clients, and {suspension}\nResume them first, or add --force",
        )

    if status is None or status.group is None:
        return
    if is_working and status.group["refresh"]:
        raise CommandError(f"nothing was changed, because {refresh_obstacle(target.name)}")

    launch_error = _recent_launch_error(status)
    if launch_error is None:
        return
    target.say(f"Warning: the new instances may not start. AWS could not launch an instance: {launch_error}")
    if _may_serve_clients(status):  # the operator may know better: the old instances may be what fills a quota
        consent.accept(
            "end the running cluster anyway",
            "Fix the launches first. To end the running cluster although no new instance may start, add --force",
        )


def _may_be_stalled(status: Status) -> bool:
    """Whether QuorumLost may be firing for a stall that the status does not show. The controller then decides.

    Stacks up to 0.6.0 report no stall. Later ones report it only while clients try to write.
    """
    return "QuorumLost" in status.alarms and not has_restarting_majority(status)


def _may_serve_clients(status: Status) -> bool:
    """Whether nothing proves that the cluster is of no use to its clients. A write fence can be lifted again."""
    if status.service is Service.READ_ONLY:
        return not status.has_etcd_alarm
    return status.service.accepts_writes or status.service is Service.UNKNOWN


def _check_replacement(target: Target, status: Status | None, *, may_be_suspended: bool) -> None:
    """Raise an error if Auto Scaling would be unable to replace all instances. An allowed suspension is a warning."""
    group = target.group()
    processes = () if may_be_suspended else LAUNCH_AND_TERMINATE
    empty_instances = status.empty_retained_instances if status else ()
    obstacles = "\n".join(termination_blockers(group, processes, empty_instances=empty_instances))
    if obstacles:
        instance = "Any other instance" if empty_instances else "An instance"
        raise CommandError(
            f"nothing was changed, because Auto Scaling cannot replace these instances:\n{obstacles}\n"
            f"{instance} may have newer data than the snapshots, so read docs/restore.md before you terminate it"
        )
    if suspension := suspension_blocker(group):
        target.say(f"Warning: the restore cannot finish while {suspension}")


def _recent_launch_error(status: Status) -> str | None:
    """Return the error of the group's last launch, unless that launch succeeded or was long ago."""
    if status.group is None or not status.group["launch_error"]:
        return None

    failed_at = status.group.get("launch_failed_at")  # stacks up to 0.5.0 do not report it
    if failed_at and datetime.fromisoformat(status.observed_at) - datetime.fromisoformat(failed_at) > _RECENT_LAUNCH:
        return None
    return status.group["launch_error"]

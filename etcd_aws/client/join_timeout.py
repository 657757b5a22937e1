"""Decides whether the alarm JoinTimeout shows that something is wrong with new instances.

No instance can join without a quorum. So in a long outage, healthy replacements raise the alarm too. A restore then
forms its cluster from those instances, and CloudWatch keeps the alarm on for another 20 minutes by default.
"""

from datetime import datetime, timedelta

from etcd_aws_cluster.api.diagnosis import Service
from etcd_aws_cluster.api.stage import StageName
from etcd_aws_cluster.core.facts.policy import Policy

from .health import lacks_healthy_majority, list_voters
from .status import Status

_DEFAULT_JOIN_TIMEOUT = Policy().join_timeout
_NEW_CLUSTER_AGE = timedelta(minutes=30)
"""By default, the time for a cluster to form, and for an earlier alarm to clear after that."""


def has_failed_join(status: Status) -> bool:
    """Whether JoinTimeout fires, and no outage explains it."""
    if "JoinTimeout" not in status.alarms:
        return False

    if status.stage is StageName.STOPPED:
        return True
    if status.service is Service.NO_CLUSTER:
        return _is_formation_overdue(status)
    if lacks_healthy_majority(status) or status.service is Service.STALLED:
        return _has_learner_that_is_not_running(status)
    return not _is_new_and_complete(status)


def _has_learner_that_is_not_running(status: Status) -> bool:
    """Only a cluster with a quorum can add a learner, so this learner's join began before the outage."""
    return any(member["role"] == "learner" and not member["running"] for member in status.members or ())


def _is_formation_overdue(status: Status) -> bool:
    if status.has_failed_formation:
        return True
    return status.start_began_at is not None and _time_since(status.start_began_at, status) >= _DEFAULT_JOIN_TIMEOUT


def _is_new_and_complete(status: Status) -> bool:
    """Whether a restore or a start has just made each instance a voter, and none of them is overdue."""
    if status.resumed_at is None:
        return False
    age = _time_since(status.resumed_at, status)
    if age >= _NEW_CLUSTER_AGE:
        return False

    launching = _instances_in("Pending", status)
    if launching and age >= _DEFAULT_JOIN_TIMEOUT:
        return False

    voters = {voter["instance"] for voter in list_voters(status)}
    staying = launching | _instances_in("InService", status)
    return voters == staying and len(voters) >= (status.configured_size or 0)


def _instances_in(state: str, status: Status) -> set[str | None]:
    return {instance["id"] for instance in status.instances if (instance["lifecycle"] or "").startswith(state)}


def _time_since(time: str, status: Status) -> timedelta:
    return datetime.fromisoformat(status.observed_at) - datetime.fromisoformat(time)

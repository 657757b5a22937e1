"""The conditions that a member can be in, and the view of a cluster with any three of them."""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from etcd_aws_cluster.api.diagnosis import MemberState
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.facts.model import ClusterId, MemberStatus
from tests.builders import a_member, a_view, an_instance, statuses_of

THREE = tuple(a_member(n) for n in (1, 2, 3))


class MemberCondition(NamedTuple):
    """``change`` turns the status of a healthy member into the status in this condition."""

    change: Callable[[MemberStatus], MemberStatus]
    ec2_state: str
    diagnosis: MemberState


def _responding(**changes):
    return lambda status: replace(status, version="3.6.0", **changes)


def _failing(symptom, version=""):
    return lambda status: MemberStatus(endpoint=status.endpoint, error="failed", symptom=symptom, version=version)


CONDITIONS = {
    "healthy": MemberCondition(_responding(), "running", MemberState.HEALTHY),
    "slow login": MemberCondition(_responding(symptom=Symptom.SLOW), "running", MemberState.SLOW),
    "slow read": MemberCondition(
        _responding(symptom=Symptom.SLOW, members=None, error="timeout"), "running", MemberState.SLOW
    ),
    "leaderless": MemberCondition(_failing(Symptom.NO_LEADER, "3.6.0"), "running", MemberState.NO_LEADER),
    "crashed": MemberCondition(_failing(Symptom.REFUSED), "running", MemberState.DOWN),
    "stopped": MemberCondition(_failing(Symptom.UNREACHABLE), "stopped", MemberState.DOWN),
    "foreign": MemberCondition(_responding(cluster_id=ClusterId(7)), "running", MemberState.DOWN),
    "terminated": MemberCondition(_failing(Symptom.UNREACHABLE), "terminated", MemberState.GONE),
    "still shutting down": MemberCondition(_responding(), "shutting-down", MemberState.HEALTHY),
    "unreachable": MemberCondition(_failing(Symptom.UNREACHABLE), "running", MemberState.UNKNOWN),
    "hanging": MemberCondition(_failing(Symptom.HANGS), "running", MemberState.UNKNOWN),
    "no credentials": MemberCondition(_failing(Symptom.NO_CREDENTIALS), "running", MemberState.UNKNOWN),
    "login rejected": MemberCondition(_failing(Symptom.LOGIN_REJECTED, "3.6.0"), "running", MemberState.UNKNOWN),
    "bad certificate": MemberCondition(_failing(None), "unknown", MemberState.UNKNOWN),
}


def view_of(*names):
    """Return the view of a cluster whose three members are in the conditions with these names."""
    conditions = [CONDITIONS[name] for name in names]
    statuses = [condition.change(status) for condition, status in zip(conditions, statuses_of(THREE), strict=True)]
    instances = [an_instance(n, ec2=condition.ec2_state) for n, condition in enumerate(conditions, start=1)]
    return a_view(instances, statuses=statuses)

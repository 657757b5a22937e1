"""The conditions that a member can be in, and the view of a cluster with any three of them."""

from dataclasses import replace

from etcd_aws_cluster.api.diagnosis import MemberState
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.facts.model import ClusterId, MemberStatus
from tests.builders import a_member, a_view, an_instance, statuses_of

THREE = tuple(a_member(n) for n in (1, 2, 3))


def responding(**changes):
    return lambda status: replace(status, version="3.6.0", **changes)


def failing(symptom, version=""):
    return lambda status: MemberStatus(endpoint=status.endpoint, error="failed", symptom=symptom, version=version)


CONDITIONS = {
    # name: the member's response, the instance's state, and the diagnosis
    "healthy": (responding(), "running", MemberState.HEALTHY),
    "slow login": (responding(symptom=Symptom.SLOW), "running", MemberState.SLOW),
    "slow read": (responding(symptom=Symptom.SLOW, members=None, error="timeout"), "running", MemberState.SLOW),
    "leaderless": (failing(Symptom.NO_LEADER, "3.6.0"), "running", MemberState.NO_LEADER),
    "crashed": (failing(Symptom.REFUSED), "running", MemberState.DOWN),
    "stopped": (failing(Symptom.UNREACHABLE), "stopped", MemberState.DOWN),
    "foreign": (responding(cluster_id=ClusterId(7)), "running", MemberState.DOWN),
    "terminated": (failing(Symptom.UNREACHABLE), "terminated", MemberState.GONE),
    "still shutting down": (responding(), "shutting-down", MemberState.HEALTHY),
    "unreachable": (failing(Symptom.UNREACHABLE), "running", MemberState.UNKNOWN),
    "hanging": (failing(Symptom.HANGS), "running", MemberState.UNKNOWN),
    "no credentials": (failing(Symptom.NO_CREDENTIALS), "running", MemberState.UNKNOWN),
    "login rejected": (failing(Symptom.LOGIN_REJECTED, "3.6.0"), "running", MemberState.UNKNOWN),
    "bad certificate": (failing(None), "unknown", MemberState.UNKNOWN),
}


def view_of(*conditions):
    statuses = [CONDITIONS[name][0](status) for name, status in zip(conditions, statuses_of(THREE), strict=True)]
    instances = [an_instance(n, ec2=CONDITIONS[name][1]) for n, name in enumerate(conditions, start=1)]
    return a_view(instances, statuses=statuses)

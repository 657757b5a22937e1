"""A deployment may not lower etcd's quota below the size of the database."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId
from etcd_aws_cluster.deployment.guard.quota import quota_problems
from tests.builders import a_member, statuses_of

MIB = 1024**2


def refusal(asked, deployed, *, sizes=(90, 100), is_full=False, saved=0, is_rollback=False):
    alarms = frozenset({EtcdAlarm(MemberId(1), "NOSPACE")} if is_full else ())
    statuses = statuses_of([a_member(1), a_member(2)], leader=1)
    members = [
        replace(each, database_bytes=size * MIB, alarms=alarms) for each, size in zip(statuses, sizes, strict=False)
    ]
    facts = {"members": lambda: members, "saved_bytes": lambda: saved * MIB, "is_rollback": lambda: is_rollback}
    return next(quota_problems(asked, deployed, **facts), "")


@pytest.mark.parametrize("deployed", [2048, None], ids=["known", "of an earlier release"])
def test_a_quota_below_the_largest_database_is_refused(deployed):
    assert "The database has 100 MiB, so with etcd:quota_mib=99 etcd would accept no writes" in refusal(99, deployed)
    assert not refusal(100, deployed)


def test_the_final_snapshot_of_a_stopped_cluster_has_to_fit():
    assert "has 100 MiB" in refusal(64, 2048, sizes=(), saved=100)
    assert not refusal(64, 2048, sizes=(), saved=0)


def test_the_rollback_of_a_higher_quota_passes():
    assert not refusal(64, 2048, is_rollback=True)
    assert not refusal(None, 2048)


@pytest.mark.parametrize(("asked", "deployed"), [(64, 64), (80, 64), (64, None)])
def test_a_full_cluster_accepts_other_changes(asked, deployed):
    assert not refusal(asked, deployed, is_full=True)

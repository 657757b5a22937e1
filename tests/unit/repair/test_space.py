"""How the repair function plans to free space. tests/contract/repair/test_function.py has real etcd."""

from dataclasses import replace
from typing import Any

import pytest

from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId, MemberStatus
from etcd_aws_cluster.repair.space import DefragmentStep, DisarmStep, defragmentation_problem, largest, next_step
from tests.builders import a_member, mid

MEMBERS = tuple(a_member(n) for n in (1, 2, 3))
FULL = EtcdAlarm(mid(2), "NOSPACE")


def a_status(n: int, **more: Any) -> MemberStatus:
    status = MemberStatus(
        endpoint=f"http://10.0.0.{n}:2379",
        cluster_id=None,
        member_id=mid(n),
        leader_id=mid(1),
        members=MEMBERS,
        version="3.7.3",
        raft_index=100 + n,
        alarms=frozenset({FULL}),
    )
    return replace(status, **more)


def test_followers_are_defragmented_first_and_the_leader_last_after_a_leadership_transfer() -> None:
    statuses, done, order = [a_status(1), a_status(2), a_status(3)], list[MemberId](), []
    while isinstance(step := next_step(statuses, done), DefragmentStep):
        order.append((step.member.member_id, step.successor))
        done.append(step.member.member_id or MemberId(0))
    assert order == [(mid(2), None), (mid(3), None), (mid(1), mid(3))]
    assert step == DisarmStep([FULL])
    assert next_step([replace(status, alarms=frozenset()) for status in statuses], done) is None


def test_a_single_member_is_defragmented_too() -> None:
    assert next_step([a_status(1)], []) == DefragmentStep(a_status(1), None)


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"members": None, "error": "it knows no leader"}, "does not respond"),
        ({"version": "3.5.21"}, "etcd 3.5.21 can corrupt its data"),
        ({"alarms": frozenset({EtcdAlarm(MemberId(0), "CORRUPT")})}, "explain Corrupt"),
        ({"alarms": frozenset({write_fence(1)})}, "taking the final snapshot"),
        ({"members": (*MEMBERS, a_member(4, learner=True))}, "still copying the database"),
    ],
)
def test_nothing_is_defragmented_unless_the_cluster_is_healthy(changes: dict[str, Any], problem: str) -> None:
    found = defragmentation_problem([a_status(1, **changes), a_status(2), a_status(3)])
    assert problem in (found or "")
    assert (found is None) == (not problem)


def test_without_a_quorum_nothing_is_defragmented() -> None:
    silent = [a_status(n, members=None, error=f"error {n}") for n in (1, 2, 3)]
    assert "error 1; error 2; error 3" in defragmentation_problem(silent)


def test_keys_are_counted_by_their_first_two_folders() -> None:
    sizes = [(b"/registry/pods/a/1", 5), (b"/registry/pods/b/2", 6), (b"/registry/x", 3), (b"a/b", 2), (b"single", 1)]
    assert largest(sizes, 4) == [(b"/registry/pods/", 11, 2), (b"/registry/", 3, 1), (b"a/", 2, 1), (b"", 1, 1)]

"""What the repair function decides, without etcd. tests/contract/repair/test_function.py has real ones."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from etcd_aws_cluster.api.key_names import show
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId, MemberStatus
from etcd_aws_cluster.core.stored.record import RecordState
from etcd_aws_cluster.history.events import Change, Event, Kind, Value, batches, changed_keys, runs
from etcd_aws_cluster.repair.function import _problem
from etcd_aws_cluster.repair.record import Text, newest_good, record_problem
from etcd_aws_cluster.repair.space import DefragmentStep, DisarmStep, defragmentation_problem, largest, next_step
from tests.builders import a_cohort_record, a_member, a_record, mid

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


def test_changes_of_one_kind_are_one_run_until_a_key_changes_twice() -> None:
    events = [
        Event(5, b"a", Kind.OVERWRITTEN),
        Event(7, b"b", Kind.OVERWRITTEN),
        Event(8, b"a", Kind.OVERWRITTEN),
        Event(9, b"a", Kind.DELETED),
        Event(9, b"b", Kind.DELETED),
        Event(10, b"c", Kind.CREATED),
        Event(10, b"d", Kind.DELETED),
    ]
    found = runs(events)
    assert [(run.first, run.last, list(run.keys)) for run in found] == [
        (5, 7, [b"a", b"b"]),
        (8, 8, [b"a"]),
        (9, 9, [b"a", b"b"]),
        (10, 10, [b"c", b"d"]),
    ]
    assert [found[-1].count(kind) for kind in Kind] == [1, 0, 1]


def test_only_changed_keys_without_a_lease_are_restored() -> None:
    assert changed_keys({b"same": 1, b"new": 2, b"gone": 3}, {b"same": 1, b"new": 5, b"later": 6}) == [b"gone", b"new"]
    right, wrong = Value(b"right", 2), Value(b"wrong", 5)
    assert Change(b"a", right, wrong).needs_restore
    assert Change(b"a", right, Value()).needs_restore
    assert Change(b"a", Value(b"", 2), Value()).needs_restore, "an empty value is a value"
    assert not Change(b"a", right, Value(b"right", 5)).needs_restore
    for lock in (Change(b"a", Value(b"right", 2, 7), Value()), Change(b"a", right, Value(b"wrong", 5, 7))):
        assert lock.has_lease
        assert not lock.needs_restore


def test_keys_and_errors_are_formatted_for_the_operator() -> None:
    assert show("/app/käse 1".encode()) == "/app/käse 1"
    assert show(b"\xff\x00\x1b[2J") == "\\xff\\x00\\x1b[2J"
    gone = "etcdserver: mvcc: required revision has been compacted"
    assert "Only a backup has it" in _problem(EtcdError(f"POST answered 400: {gone}", gone))["problem"]
    assert _problem(EtcdError("no answer"))["problem"] == "no answer"


def test_writes_are_split_into_batches_that_etcd_accepts() -> None:
    def sizes(*values: int) -> list[int]:
        return [len(batch) for batch in batches(Change(b"key", Value(b"x" * size, 1), Value()) for size in values)]

    assert sizes(*[10] * 300) == [127, 127, 46]
    assert sizes(1_500_000, 500_000, 400_000, 300_000) == [1, 2, 1]
    assert sizes() == []


def test_the_newest_record_of_an_existing_cluster_is_found() -> None:
    birth = a_cohort_record([1, 2, 3])
    old, new = a_record([a_member(1)]), a_record([a_member(1), a_member(2)])
    history = [
        Text(1, birth.to_json()),
        Text(2, old.to_json()),
        Text(3, replace(new, previous_version=2).to_json()),
        Text(4, replace(old, previous_version=1).to_json()),  # a stale write
        Text(5, "edited by hand"),
    ]
    good = newest_good([Text(None, old.to_json())], history)
    assert good == new
    assert "not JSON" in record_problem(history, good)
    assert record_problem(history[:3], good) is None
    assert newest_good([Text(None, replace(old, previous_version=7).to_json())], []) == old
    assert record_problem([], old) == "there is no record"


def test_a_record_of_an_earlier_generation_is_reported_as_wrong() -> None:
    """As the controller writes it when somebody has deleted that of a restored cluster."""
    first, second = a_record([a_member(1)]), replace(a_record([a_member(2)]), generation=2)
    history = [Text(1, first.to_json())]
    good = newest_good([Text(None, first.to_json()), Text(None, second.to_json())], history)
    assert good == second
    assert "generation 1" in record_problem(history, good)
    forming = replace(a_cohort_record([3]), generation=3)
    assert forming.state is RecordState.NEW
    assert record_problem([*history, Text(2, forming.to_json())], good) is None

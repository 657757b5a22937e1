"""The checker finds each violation, and nothing where there is none."""

import json
from dataclasses import replace
from typing import Any

import pytest

from lab.history import (
    History,
    Read,
    Restore,
    Seen,
    Write,
    disorder,
    find_problems,
    lost_writes,
    missed_reads,
    shared_revisions,
)
from lab.kv import Header, Stored
from lab.torture import checker
from lab.torture.checker import FinalState

CLUSTER = 0xC1


def header(revision: int, cluster: int = CLUSTER) -> Header:
    return Header(cluster_id=cluster, member_id=1, revision=revision, raft_term=2)


def write(number: int, *, revision: int | None = None, attempts: int = 1, began: float | None = None) -> Write:
    """The number-th write: one a second, half a second long, at revision number + 1."""
    start = float(number) if began is None else began
    return Write(f"k{number}", f"v{number}", header(revision or number + 1), attempts, start, start + 0.5)


def kept(*writes: Write) -> dict[str, Stored]:
    return {w.key: Stored(w.value, w.header.revision, w.header.revision, 1) for w in writes}


def member(name: str, number: int, *, learner: bool = False) -> dict[str, Any]:
    return {"name": name, "ID": number, **({"isLearner": True} if learner else {})}


def recorded(name: str, number: int) -> dict[str, Any]:
    return {"instance": name, "id": f"{number:x}"}


WRITES = [write(n) for n in range(3)]
FINAL = FinalState(
    desired=2,
    instances={"i-1": "InService", "i-2": "InService"},
    members=[member("i-1", 17), member("i-2", 18)],
    record={"state": "existing", "members": [recorded("i-2", 18), recorded("i-1", 17)]},
    hashes={"http://a": 7, "http://b": 7},
    kept=kept(*WRITES),
    has_authentication=True,
)
HISTORY = History(
    writes=WRITES,
    reads=[Read("k1", header(2), Stored("v1", 2, 2, 1), 1.6)],
    seen=[Seen(0.0, "http://a", CLUSTER, 17, 17, 2)],
)
LEADERS = ['"msg":"a1 became leader at term 2"', "b2 became follower at term 3\nb2 became leader at term 3"]


def test_a_clean_history_has_no_problem() -> None:
    line = json.dumps({"level": "WARNING", "message": "run failed", "error_type": "AwsError"})
    assert checker.judge(HISTORY, FINAL, etcd_logs=LEADERS, function_log=[line, "START RequestId: 1"]) == []


def test_a_cluster_that_has_lost_its_authentication_is_found():
    final = replace(FINAL, has_authentication=False)
    assert checker.judge(HISTORY, final, etcd_logs=LEADERS, function_log=[]) == ["authentication is disabled"]


def test_a_survivor_has_all_writes_up_to_the_last_one_that_it_acknowledged():
    by_survivor = replace(write(1), header=replace(header(2), member_id=7))
    writes = [write(0), by_survivor, write(2)]
    assert checker.stored_by({7}, writes) == writes[:2]
    assert checker.stored_by({8}, writes) == []


def test_clients_that_were_hardly_served_during_the_faults_are_found():
    writes = [write(number) for number in range(100)]
    reads = [Read(each.key, each.header, None, each.ended) for each in writes]
    assert checker.too_few_requests(History(writes, reads), since=10, until=90) == []

    (problem,) = checker.too_few_requests(History(writes, reads), since=10, until=19)
    assert problem.startswith("only 10 writes succeeded")

    (problem,) = checker.too_few_requests(History(writes, reads[:10]), since=10, until=90)
    assert problem.startswith("only 0 reads succeeded")


@pytest.mark.parametrize(
    ("found", "word"),
    [
        (None, "is not there"),
        (Stored("other", 2, 2, 1), "acknowledged was 'v1'"),
        (Stored("v1", 3, 3, 1), "has revisions 3 to 3"),
        (Stored("v1", 1, 1, 1), "has revisions 1 to 1"),
        (Stored("v1", 2, 5, 2), "of 2 writes"),
    ],
)
def test_a_lost_write_is_found(found: Stored | None, word: str) -> None:
    there = {**kept(*WRITES), **({"k1": found} if found else {})}
    if found is None:
        del there["k1"]
    (problem,) = lost_writes(WRITES, there)
    assert "k1" in problem
    assert word in problem
    assert problem in checker.judge(HISTORY, replace(FINAL, kept=there), etcd_logs=[], function_log=[])


def test_a_repeated_write_may_have_taken_effect_more_than_once() -> None:
    repeated = [replace(WRITES[1], attempts=2)]
    assert lost_writes(repeated, {"k1": Stored("v1", 2, 9, 2)}) == []
    assert lost_writes(repeated, {"k1": Stored("v1", 1, 2, 2)}) == []
    assert lost_writes(repeated, {"k1": Stored("v1", 1, 9, 3)})
    assert lost_writes(repeated, {"k1": Stored("v1", 9, 9, 1)})


def test_many_lost_writes_are_counted_and_not_all_named() -> None:
    writes = [write(n) for n in range(40)]
    assert lost_writes(writes, {})[-1] == "... and 35 more of these"
    assert len(lost_writes(writes, {}, shown=None)) == 40


def test_two_writes_of_one_revision_are_found() -> None:
    (problem,) = shared_revisions([write(1), write(2, revision=2)])
    assert problem == "revision 2 was given to k1, k2"


def test_a_revision_that_goes_back_in_time_is_found() -> None:
    assert disorder([write(1, revision=9), write(2, revision=8)])
    assert disorder([write(1, revision=9), write(2, revision=8, began=1.4)]) == []  # side by side
    assert disorder([write(2, revision=9), write(1, revision=8), write(3, revision=10)]) == []


def test_a_read_that_misses_an_acknowledged_write_is_found() -> None:
    assert missed_reads([Read("k1", header(9), None, 2.0)], WRITES)
    assert missed_reads([Read("k1", header(9), Stored("v0", 1, 1, 1), 2.0)], WRITES)
    assert missed_reads([Read("k1", header(1), Stored("v1", 2, 2, 1), 2.0)], WRITES)


@pytest.mark.parametrize(
    "history",
    [
        History(writes=[WRITES[0], replace(WRITES[1], header=header(2, 0xBAD))]),
        replace(HISTORY, reads=[Read("k1", header(2, 0xBAD), Stored("v1", 2, 2, 1), 1.6)]),
        replace(HISTORY, seen=[Seen(0.0, "http://a", 0xBAD, 17, 17, 2)]),
    ],
    ids=["write", "read", "status"],
)
def test_a_second_cluster_is_found(history: History) -> None:
    assert "several clusters answered: c1, bad" in checker.judge(history, FINAL, etcd_logs=[], function_log=[])


def test_two_leaders_of_one_term_are_found() -> None:
    assert checker.two_leaders(LEADERS) == []
    assert checker.two_leaders([*LEADERS, "c3 became leader at term 3"]) == ["term 3 had the leaders b2, c3"]
    assert checker.two_leaders(["a1 became leader at term 2"] * 2) == []
    of_another_cluster = '"cluster-id":"f0", c3 became leader at term 3'
    assert checker.two_leaders([*LEADERS, of_another_cluster]) == []


def test_members_that_differ_in_content_are_found() -> None:
    assert checker.differing_hashes({"http://a": 1, "http://b": 2}) == ["hashes differ: http://a 1, http://b 2"]


@pytest.mark.parametrize(
    ("final", "word"),
    [
        (replace(FINAL, desired=3), "3 instances in service were expected"),
        (replace(FINAL, instances={"i-1": "InService", "i-2": "Pending:Wait"}), "2 instances in service were expected"),
        (replace(FINAL, members=[member("i-1", 17), member("i-3", 18)]), "the members are"),
        (replace(FINAL, members=[member("i-1", 17), member("", 18)]), "the members are"),
        (replace(FINAL, members=[member("i-1", 17), member("i-2", 18, learner=True)]), "learners are left"),
        (replace(FINAL, members=[member("i-1", 17), member("i-2", 19)]), "the record is existing"),
        (replace(FINAL, record={"state": "retired", "members": []}), "the record is retired"),
        (replace(FINAL, record=None), "the record is None"),
    ],
)
def test_a_mismatch_between_instances_members_and_record_is_found(final: FinalState, word: str) -> None:
    problems = checker.wrong_membership(final)
    assert any(word in problem for problem in problems), problems
    assert set(problems) <= set(checker.judge(HISTORY, final, etcd_logs=[], function_log=[]))


@pytest.mark.parametrize(
    "line",
    [
        json.dumps({"level": "ERROR", "message": "something"}),
        json.dumps({"level": "WARNING", "message": "run failed", "error_type": "RecordError"}),
        "InvariantViolationError: INV-2: no quorum",
        "Traceback (most recent call last):",
    ],
)
def test_an_unexpected_error_in_the_controllers_log_is_found(line: str) -> None:
    assert checker.unexpected_errors([line]) == [f"controller: {line}"]


def traceback(file, error):
    return ["Traceback (most recent call last):", f'  File "/code/etcd_aws_cluster/{file}", line 8, in handle', error]


def test_only_a_snapshot_may_fail_because_etcd_has_failed():
    no_quorum = "etcd_aws_cluster.runtime.members.NoQuorumError: no answer"
    explained = traceback("backup/function.py", no_quorum)
    assert checker.unexpected_errors(["START 1", *explained, "END 1"]) == []
    assert checker.unexpected_errors(traceback("controller/function.py", no_quorum))
    assert checker.unexpected_errors(traceback("backup/function.py", "KeyError: 'time'"))
    assert checker.unexpected_errors([*explained, *traceback("backup/function.py", "KeyError: 'time'")])
    assert checker.unexpected_errors([*explained, "END 1", "START 2", *traceback("handler.py", no_quorum)])

    entry = {"level": "ERROR", "function_name": "etcd-backup-etcd", "exception_name": "NoQuorumError"}
    assert checker.unexpected_errors([json.dumps(entry)]) == []
    assert checker.unexpected_errors([json.dumps({**entry, "exception_name": "KeyError"})])
    assert checker.unexpected_errors([json.dumps({**entry, "function_name": "Controller"})])


def test_the_choice_of_a_snapshot_may_be_ambiguous_but_no_snapshot_may_be_missing():
    ambiguous = "NoSuchSnapshotError: several snapshots have this time. Name one of them: hourly.db@1, hourly.db@2"
    assert checker.unexpected_errors(traceback("backup/function.py", ambiguous)) == []
    assert checker.unexpected_errors(traceback("backup/function.py", "NoSuchSnapshotError: there is no such snapshot"))


def test_a_backup_may_fail_verification_only_if_a_member_was_corrupted():
    log = [json.dumps({"level": "ERROR", "message": "verification failed", "reason": "keys that differ: 1"})]
    found = checker.judge(HISTORY, FINAL, etcd_logs=[], function_log=log)
    assert found == ["a backup failed verification: keys that differ: 1"]
    assert checker.judge(HISTORY, FINAL, etcd_logs=[], function_log=log, corrupted=True) == []


def test_the_controller_may_raise_the_alarm_only_if_a_member_was_corrupted():
    log = [json.dumps({"message": "decision", "reason": "DATA_MISMATCH", "detail": "revisions"})]
    problems = checker.judge(HISTORY, FINAL, etcd_logs=[], function_log=log)
    assert problems == ["the controller raised the CORRUPT alarm: revisions"]
    assert checker.judge(HISTORY, FINAL, etcd_logs=[], function_log=log, corrupted=True) == []


# The old cluster acknowledges k0 to k5, the last one after the request. The restored cluster acknowledges k8 and k9.
OLD = [write(n) for n in range(6)]
NEW = [replace(write(n), header=header(1000 + n, 0xC2)) for n in (8, 9)]
TO_A_TIME = Restore(requested_at=4.8, stated=2.0)
TO_A_REVISION = Restore(requested_at=4.8, stated=4.0, revision=2)


def after(restore, *there, reads=()):
    return find_problems(History(writes=OLD + NEW, reads=list(reads), restores=[restore]), kept(*there), clusters=2)


@pytest.mark.parametrize("restore", [TO_A_TIME, TO_A_REVISION], ids=["time", "revision"])
class TestARestore:
    """Each check holds for both ways to state a restore point."""

    def test_may_lose_the_writes_in_its_window(self, restore):
        assert after(restore, *OLD[:2], *NEW) == []

    def test_must_keep_the_writes_before_its_window(self, restore):
        assert any("lost: k1," in each for each in after(restore, OLD[0], *NEW))

    def test_must_keep_the_writes_of_the_restored_cluster(self, restore):
        (problem,) = after(restore, *OLD[:2], NEW[1])
        assert "lost: k8," in problem

    def test_must_not_keep_later_writes(self, restore):
        (problem,) = after(restore, *OLD[:2], OLD[4], *NEW)
        assert "k4, acknowledged at revision 5, is newer than the restore point" in problem

    def test_excuses_only_the_reads_of_the_restored_cluster_in_its_window(self, restore):
        assert after(restore, *OLD[:2], *NEW, reads=[Read("k5", header(1000, 0xC2), None, 7.0)]) == []
        assert after(restore, *OLD[:2], *NEW, reads=[Read("k5", header(6), None, 5.6)])
        assert after(restore, *OLD[:2], *NEW, reads=[Read("k1", header(1000, 0xC2), None, 7.0)])


def test_a_restore_that_states_a_later_time_than_its_data_has_is_found():
    problems = after(replace(TO_A_TIME, stated=2.6), *OLD[:2], *NEW)
    assert problems[0] == "restore: 1 promised writes are missing, the first acknowledged 0.10 s before the stated time"


def test_a_restore_that_ignores_a_newer_backup_is_found():
    problems = after(replace(TO_A_TIME, backed_up=3.0), *OLD[:2], *NEW)
    assert problems[0] == "restore: 1 promised writes are missing, the first acknowledged 0.50 s after the stated time"


def test_size_0_explains_one_more_cluster_but_no_lost_write():
    history, final = History(writes=OLD + NEW), replace(FINAL, kept=kept(*OLD, *NEW))
    assert checker.judge(history, final, etcd_logs=[], function_log=[], stops=1) == []
    assert checker.judge(history, final, etcd_logs=[], function_log=[]) == ["several clusters answered: c1, c2"]
    final = replace(final, kept=kept(*OLD[:5], *NEW))
    (problem,) = checker.judge(history, final, etcd_logs=[], function_log=[], stops=1)
    assert "lost: k5," in problem


def test_runs_that_timed_out_are_counted_but_are_not_errors() -> None:
    log = ["START RequestId: 1", "Task timed out after 15.00 seconds"]
    assert checker.timed_out_runs(log) == 1
    assert checker.unexpected_errors(log) == []


def test_a_hook_that_is_completed_after_the_majority_was_lost_is_found() -> None:
    moved = {"kind": "lifecycle", "instance": "i-1", "to": "Terminating:Proceed", "at": 9.0}
    assert checker.released_without_quorum([moved], lost_at=8.0) == ["i-1 went to Terminating:Proceed without a quorum"]
    assert checker.released_without_quorum([moved], lost_at=10.0) == []
    assert checker.released_without_quorum([{**moved, "to": "Terminating:Wait"}], lost_at=8.0) == []


def test_a_hook_that_timed_out_is_found() -> None:
    journal = [{"kind": "timeout", "instance": "i-1", "to": "etcd-launch"}, {"kind": "host", "instance": "i-2"}]
    assert checker.timed_out_hooks(journal) == ["i-1: etcd-launch timed out"]


@pytest.mark.parametrize(("other", "found"), [([], 1), ([{"kind": "disk full", "targets": ["i-2"]}], 0)])
def test_replacing_a_slow_voter_is_a_problem_only_if_there_was_no_other_fault(
    other: list[dict[str, object]], found: int
) -> None:
    cause = "an instance was taken out of service in response to a health check"
    journal = [{"kind": "lifecycle", "instance": i, "to": "Terminating", "cause": cause} for i in ("i-1", "i-2")]
    slow = {"kind": "etcd slow at each check", "targets": ["i-1"]}
    assert len(checker.slow_members_replaced(journal, [slow, *other])) == found


def test_decisions_are_read_in_their_order() -> None:
    lines = [json.dumps({"message": "decision", "reason": reason}) for reason in ("FORMED", "QUORUM_LOST")]
    assert checker.decisions([lines[0], "REPORT", '{"message": "run"}', "{broken", lines[1]]) == [
        "FORMED",
        "QUORUM_LOST",
    ]

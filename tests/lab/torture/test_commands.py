"""The checker and the plans of operator torture."""

from collections import Counter
from dataclasses import replace

import pytest

from lab.history import Write
from lab.kv import Header
from lab.torture.commands import checker
from lab.torture.commands.evidence import Cluster, Deployment, Evidence, Run, SnapshotContent
from lab.torture.commands.plan import INCIDENTS, RESTORE_PHASES, Action, IncidentKind, Plan

OLD, RESTORED, STARTED = 0xA, 0xB, 0xC
MANUAL = "manual.db@2026-12-26T10:00:00+00:00"
REPLACED = "replaced.db@2026-12-26T10:00:09+00:00"
FINAL = "last.db@v7"
RESTORE_OUTPUT = f"""Verifying {MANUAL}.
etcd will have the data of 2026-12-26 10:00:00 UTC (Sat 10:00 UTC your time, 5 s ago).
  Snapshot: {MANUAL}
The replaced data is in {REPLACED}
etcd is back, after 9 s.
"""
STOP_OUTPUT = """This stores a final snapshot of etcd and terminates its instances. etcd is then unavailable.
etcd is stopped: it will start from the snapshot last.db (S3 version v7)
"""


def write(key, cluster_id, at):
    return Write(key, "", Header(cluster_id, 1, revision=at, raft_term=1), attempts=1, began=at, ended=at + 0.1)


def success(line, began, output="", writable=None):
    ended = began + 5
    run = Run(arguments=tuple(line.split()), began=began, ended=ended, exit_code=0, output=output, writable=writable)
    return replace(run, acts_until=ended, probed_at=ended + 0.5)


def killed(line, began, output=""):
    return Run(arguments=tuple(line.split()), began=began, ended=began + 1, exit_code=-9, output=output)


@pytest.fixture
def evidence():
    """A backup, its restore, a stop and a start. Each key is one letter."""
    return Evidence(
        runs=[
            success("backup", 10, "2026-12-26T10:00:00+00:00       1.0 kB  manual.db", OLD),
            success(f"restore {MANUAL} --yes", 20, RESTORE_OUTPUT, RESTORED),
            success("stop --yes", 30, STOP_OUTPUT),
            success("start", 40, "etcd is ready.", STARTED),
        ],
        writes=[write("a", OLD, 5), write("b", OLD, 18), write("c", RESTORED, 28), write("d", STARTED, 48)],
        clusters=[
            Cluster(OLD, 1, frozenset()),
            Cluster(RESTORED, 24, frozenset("a")),
            Cluster(STARTED, 44, frozenset("ac")),
        ],
        snapshots={
            MANUAL: [SnapshotContent(OLD, frozenset("a"))],
            REPLACED: [SnapshotContent(OLD, frozenset("ab"))],
            FINAL: [SnapshotContent(RESTORED, frozenset("ac"))],
        },
        final_keys=frozenset("acd"),
    )


def has_problem(evidence, text):
    return any(text in problem for problem in checker.judge(evidence))


def test_true_claims_pass(evidence):
    assert checker.judge(evidence) == []
    assert {name for run in evidence.runs for name in run.snapshots()} == {MANUAL, REPLACED, FINAL}


def test_a_write_that_no_named_snapshot_has_is_lost_unless_its_hosts_were_killed(evidence):
    del evidence.snapshots[REPLACED]
    assert has_problem(evidence, "lost: b is in no cluster and no named snapshot")

    evidence.clusters[1].has_lost_majority = True
    assert has_problem(evidence, "lost: b")

    evidence.clusters[0].has_lost_majority = True
    assert checker.judge(evidence) == []


def rename_replaced(evidence, line):
    evidence.runs[1].output = RESTORE_OUTPUT.replace(f"The replaced data is in {REPLACED}", line)


def test_a_restore_must_itself_name_the_snapshot_with_the_newer_writes(evidence):
    evidence.runs[1].keys = frozenset("a")
    assert checker.judge(evidence) == []

    rename_replaced(evidence, f"Verifying {REPLACED}.")
    evidence.runs.append(success("status", 21, f"The replaced data is in {REPLACED}", RESTORED))
    assert has_problem(evidence, "at 20.0 exited with 0, but 1 acknowledged writes, such as b, are in no cluster")


def test_a_second_restore_may_name_the_final_snapshot_of_the_first(evidence):
    evidence.runs[1].keys = frozenset("a")
    rename_replaced(evidence, f"The data from before the earlier restore is in {REPLACED}")
    assert checker.judge(evidence) == []


def test_a_later_restore_does_not_account_for_the_writes_that_an_earlier_one_has_dropped(evidence):
    evidence.runs[1].keys = frozenset("a")
    rename_replaced(evidence, "")
    evidence.runs.append(killed("restore --yes", 60, f"The replaced data is in {REPLACED}"))

    assert checker.lost_writes(evidence) == []
    assert has_problem(evidence, "at 20.0 exited with 0, but 1 acknowledged writes")


def test_the_operator_may_look_up_where_a_killed_restore_has_saved_the_data(evidence):
    evidence.runs[3].keys = frozenset("ac")
    rename_replaced(evidence, "")
    evidence.runs[1].exit_code = -9
    assert has_problem(evidence, "`start` at 40.0 exited with 0, but 1 acknowledged writes")

    evidence.runs[1].looked_up = (REPLACED,)
    assert checker.judge(evidence) == []


@pytest.mark.parametrize("line", ["start", "status", "backup --list", "resume"])
def test_each_command_is_followed_by_a_check_of_the_writes_before_its_end(evidence, line):
    evidence.runs[3] = replace(success(line, 40, writable=STARTED), keys=frozenset("ac"))
    assert checker.judge(evidence) == []

    evidence.runs[3].keys = frozenset("a")
    assert has_problem(evidence, "1 acknowledged writes, such as c")


def test_a_final_snapshot_must_have_the_writes_that_its_cluster_has_inherited(evidence):
    evidence.snapshots[FINAL] = [SnapshotContent(RESTORED, frozenset("c"))]
    evidence.snapshots[REPLACED] = [SnapshotContent(OLD, frozenset("b"))]
    assert has_problem(evidence, "`stop --yes` at 30.0 exited with 0, but 1 acknowledged writes, such as a")


def test_a_restore_that_saw_no_quorum_must_not_end_a_repaired_cluster(evidence):
    evidence.runs[1].output += f"Took a final snapshot of the cluster's data: {MANUAL}\n"
    assert checker.judge(evidence) == []

    evidence.writes.append(write("b", OLD, 22))
    assert checker.judge(evidence) == [
        f"{evidence.runs[1]} exited with 0, but it has ended a cluster that had recovered"
    ]


@pytest.mark.parametrize(
    ("stack_status", "is_broken"),
    [("UPDATE_COMPLETE", False), ("UPDATE_ROLLBACK_COMPLETE", False), ("UPDATE_ROLLBACK_FAILED", True)],
)
def test_a_deployment_may_be_refused_but_must_not_break_the_stack(evidence, stack_status, is_broken):
    evidence.deployments.append(Deployment(19, 26, stack_status))
    assert has_problem(evidence, "a deployment has left the stack in") == is_broken


def test_a_restore_that_leaves_the_old_cluster_running_is_noticed(evidence):
    evidence.runs[1].writable = OLD
    assert has_problem(evidence, "no new cluster has the data of")


@pytest.mark.parametrize("keys", ["", "ab"])
def test_a_restore_of_other_data_is_noticed_although_another_command_overlaps(evidence, keys):
    evidence.runs.append(killed("stop --yes", 22))
    evidence.clusters[1].keys = frozenset(keys)
    assert has_problem(evidence, "no new cluster has the data of")


def test_announced_changes_must_be_restored(evidence):
    evidence.runs[1].arguments = ("restore", "--yes")
    changes = f"Snapshot: {MANUAL}, with the changes up to revision 18"
    evidence.runs[1].output = RESTORE_OUTPUT.replace(f"Snapshot: {MANUAL}", changes)
    assert has_problem(evidence, "no new cluster has the data of")

    evidence.clusters[1].keys = frozenset("ab")
    assert not has_problem(evidence, "exited with 0")


def test_a_continued_restore_must_have_the_data_that_its_first_command_announced(evidence):
    evidence.runs[1].output = "Continuing the restore, with the data of 2026-12-26T10:00:00+00:00."
    assert has_problem(evidence, "no command has announced")

    evidence.runs.append(replace(killed(f"restore {MANUAL} --yes", 18, RESTORE_OUTPUT), acts_until=26))
    assert checker.judge(evidence) == []


def test_a_restore_of_another_snapshot_than_the_named_one_is_noticed(evidence):
    evidence.runs[1].arguments = ("restore", REPLACED, "--yes")
    assert has_problem(evidence, f"it has restored {MANUAL}")


def test_a_restore_to_a_time_must_not_have_later_writes(evidence):
    evidence.runs[1].asked_until = 2
    assert has_problem(evidence, "writes from after that time")


def test_the_newest_data_must_not_be_older_than_a_backup(evidence):
    evidence.runs[1].arguments = ("restore", "--yes")
    evidence.runs[0].output = REPLACED
    assert has_problem(evidence, "lacks writes that an earlier backup or stop has saved")


@pytest.mark.parametrize("line", ["restore --yes", "start", "status", "refresh --yes"])
def test_a_false_claim_that_etcd_serves_is_excused_only_by_an_overlapping_stop(evidence, line):
    evidence.runs.append(success(line, 60, "Nothing was changed."))
    evidence.runs += [killed("backup", 61), killed("stop --yes", 70)]
    assert has_problem(evidence, "etcd accepts no writes")

    evidence.runs.append(killed("stop --yes", 62))
    assert checker.judge(evidence) == []


def test_a_stop_that_leaves_etcd_running_is_noticed(evidence):
    evidence.runs[2].writable = RESTORED
    assert has_problem(evidence, "etcd accepts writes")


@pytest.mark.parametrize("name", [MANUAL, FINAL])
def test_a_snapshot_must_exist_and_have_the_acknowledged_writes(evidence, name):
    evidence.snapshots[name] = [evidence.snapshots[name][0]._replace(keys=frozenset())]
    assert has_problem(evidence, "its snapshot lacks 1 acknowledged writes")

    del evidence.snapshots[name]
    assert has_problem(evidence, "it names no snapshot that exists")


def test_a_start_that_goes_back_to_an_earlier_restore_is_noticed(evidence):
    evidence.clusters[2].keys = frozenset("a")
    assert has_problem(evidence, "cluster c has neither the data")


def fail(run, error):
    run.exit_code = 2
    run.output += f"etcd-aws: {error}\n"
    run.has_taken_effect = True


@pytest.mark.parametrize(
    "error",
    [
        f"the restore has not succeeded: the status is unknown\nTo go back to the data from before: {REPLACED}",
        "etcd-status-etcd cannot be called: An error occurred (ServiceException)",
    ],
)
def test_an_error_of_a_restore_that_was_carried_out_is_noticed(evidence, error):
    fail(evidence.runs[1], error)
    assert has_problem(evidence, "failed, but its operation was carried out")

    evidence.outages.append((21, 23))
    assert checker.judge(evidence) == []


def test_a_deployment_explains_new_instances_but_not_the_restored_data(evidence):
    evidence.runs.append(replace(killed("restore --yes", 60), acts_until=70))
    fail(evidence.runs[4], "nothing was changed, because an instance refresh is in progress")
    assert has_problem(evidence, "failed, but its operation was carried out")

    evidence.deployments.append(Deployment(19, 69, "UPDATE_COMPLETE"))
    assert checker.judge(evidence) == []

    fail(evidence.runs[1], "nothing was changed, because an instance refresh is in progress")
    assert has_problem(evidence, "failed, but a new cluster has the announced data")


def test_a_command_may_say_that_it_does_not_know(evidence):
    fail(evidence.runs[1], "the outcome is unknown. The restore continues. To watch it: etcd-aws status etcd")
    assert checker.judge(evidence) == []


def test_a_command_may_fail_if_nothing_has_changed(evidence):
    evidence.runs.append(replace(killed("stop --yes", 60, "etcd-aws: etcd was not stopped"), exit_code=2))
    assert checker.judge(evidence) == []


def test_a_restore_that_denies_its_success_is_noticed_although_a_start_overlaps(evidence):
    fail(evidence.runs[1], "the restore has not succeeded")
    evidence.runs.append(killed("start", 21))
    assert has_problem(evidence, "failed, but a new cluster has the announced data")


def test_a_command_may_blame_somebody_only_if_another_command_has_changed_instances(evidence):
    fail(evidence.runs[3], "somebody has stopped etcd meanwhile")
    evidence.runs.append(killed("backup", 41))
    assert has_problem(evidence, "failed, but nobody has resized the group")

    evidence.runs.append(replace(killed("stop --yes", 41), acts_until=46))
    assert checker.judge(evidence) == []


def test_a_restore_that_waits_for_a_start_excuses_no_blame(evidence):
    evidence.runs.append(replace(killed("restore --yes", 35), acts_until=46))
    fail(evidence.runs[3], "somebody has stopped etcd meanwhile")
    fail(evidence.runs[4], "another request has replaced this restore")
    evidence.runs[4].began = 39
    evidence.runs[4].ended = 39.5
    assert has_problem(evidence, "failed, but no other restore has interfered")

    evidence.runs[4].began = 35
    evidence.runs[4].ended = 36
    assert has_problem(evidence, "failed, but nobody has resized the group")


def test_a_command_must_not_deny_the_quorum_of_a_cluster_that_accepts_writes(evidence):
    evidence.runs.append(killed("backup", 60))
    fail(evidence.runs[4], "the cluster has no quorum")
    assert checker.judge(evidence) == []

    evidence.writes.append(write("d", STARTED, 60.5))
    assert has_problem(evidence, "failed, but the cluster has accepted writes")

    evidence.runs[4].output = "etcd is UNAVAILABLE   0 of 3 voters healthy, NO QUORUM"
    assert has_problem(evidence, "failed, but the cluster has accepted writes")


def test_a_crash_is_noticed(evidence):
    evidence.runs.append(killed("status", 60, "Traceback (most recent call last):\nKeyError: 'id'"))
    assert has_problem(evidence, "crashed")


def test_thirty_seeds_kill_a_restore_in_each_phase_with_each_signal_and_use_each_action():
    plans = [Plan.of(seed) for seed in range(1, 31)]
    kills = {(plan.killed_restore.kill.phase, plan.killed_restore.kill.signal) for plan in plans}
    rounds = [round_ for plan in plans for round_ in plan.rounds]

    assert len(kills) == 3 * len(RESTORE_PHASES)
    assert {step.action for round_ in rounds for step in round_.steps} == set(Action)
    assert {round_.host_loss.count for round_ in rounds if round_.host_loss} == {1, 2, 3}
    assert plans[0] == Plan.of(1)


def test_thirty_seeds_have_each_incident_several_times_beside_a_restore():
    rounds = [round_ for seed in range(1, 31) for round_ in Plan.of(seed).rounds if round_.incident]
    incidents = Counter(round_.incident for round_ in rounds)
    kinds = Counter(round_.incident.kind for round_ in rounds)
    repairs_at_question = [
        round_
        for round_ in rounds
        if round_.incident.kind is IncidentKind.QUORUM_REPAIR and round_.incident.is_at_question
    ]

    assert all(incidents[incident] >= 2 for incident in INCIDENTS)
    assert all(kinds[kind] >= 5 for kind in IncidentKind)
    assert len(repairs_at_question) >= 5
    assert {len(round_.steps) for round_ in rounds} == {1, 2}
    for round_ in rounds:
        restore = round_.steps[0]
        assert restore.action.command == "restore"
        assert restore.is_interactive or not round_.incident.is_at_question

"""Bugs in a restore that an operator has requested (INV-12).

Where the explorer has to find one, the second check is off, so that only the explorer's own properties can notice it.
"""

from __future__ import annotations

from tests.planted.bug import AWS, Bug, Edit, core

_ON_A_LAPTOP = "a restore that a command carries out step by step"
_RACE = "the cluster or the record changes between two steps of a restore"
_DELETED_CHECK = "a check that is deleted"
_REQUESTED = "tests/unit/core/rules/test_restoring.py"
_SECOND_CHECK = ("tests/unit/core/test_invariants.py", "-k", "INV-12")


def _explored(name: str, origin: str, edits: tuple[Edit, ...], scope: str, test: str = "") -> Bug:
    return Bug(name, origin, edits, scope, (_REQUESTED, "-k", test) if test else (), without_check=True)


def _rule(old: str, new: str) -> tuple[Edit, ...]:
    return core("rules/restoring.py", old, new)


def _request(old: str, new: str) -> tuple[Edit, ...]:
    return core("observation/restore_request.py", old, new)


RESTORING_BUGS = (
    # Void requests
    _explored(
        "a restore replaces a cluster that has formed since the question",
        _ON_A_LAPTOP,
        _request(" and covers_cluster(request, record)", ""),
        "request-second",
    ),
    _explored(
        "a restore is dropped because the cluster that was forming has formed",
        _RACE,
        _request(" or has_formed_since(request, record)", ""),
        "request-forming",
    ),
    _explored(
        "consent to a loss carries over to the cluster that was forming",
        _DELETED_CHECK,
        _rule("request = _for_unseen_cluster(request)", "pass"),
        "request-forming",
    ),
    _explored(
        "a restore begins although its request has expired",
        _ON_A_LAPTOP,
        _request("if is_recent and is_same_cluster", "if is_same_cluster"),
        "request-expired",
    ),
    _explored(
        "a restore that has failed begins again",
        _DELETED_CHECK,
        _request("record.restore_progress.id == request.id:", "record.restore_progress.is_running:"),
        "request-pause",
    ),
    _explored(
        "a later stop carries out the restore of an earlier command",
        _ON_A_LAPTOP,
        core("rules/publish.py", "_abandoned_request_time(view) or previous.ignored_at", "previous.ignored_at"),
        "earlier-stop",
    ),
    Bug(
        "the next generation forgets that the restore of an earlier command is void",
        "commands of earlier releases are still in use",
        core("stored/stage.py", "ignored_at=previous.ignored_at", "ignored_at=0"),
        tests=(_REQUESTED, "-k", "stays_ignored"),
    ),
    # Acknowledged writes
    _explored(
        "a restore takes no final snapshot",
        _DELETED_CHECK,
        _rule("if _has_no_data_left(view, record):", "if True:"),
        "request-1",
    ),
    _explored(
        "consent lets a restore skip the final snapshot",
        _ON_A_LAPTOP,
        _rule("if _has_no_data_left(view, record):", "if request.accepted_loss is AcceptedLoss.UNSAVED_DATA:"),
        "request-1",
    ),
    _explored(
        "a restore needs no consent when its final snapshot fails",
        _DELETED_CHECK,
        _rule("if request.accepted_loss.includes(loss):", "if True:"),
        "request-1",
    ),
    _explored(
        "a restore trusts a snapshot that has failed verification",
        _DELETED_CHECK,
        _rule("if snapshot.verification_error:", "if False:"),
        "request-1",
    ),
    _explored(
        "a restore terminates members that it could not read",
        _DELETED_CHECK,
        _rule("    if unread:", "    if False:"),
        "request-behind",
    ),
    _explored(
        "a restore does not fence a quorum that has returned",
        _ON_A_LAPTOP,
        _rule("return not serving and not has_later_writes", "return not has_later_writes"),
        "request-unread",
    ),
    _explored(
        "a restore loses the writes of a quorum that came and went",
        _RACE,
        _rule("return not serving and not has_later_writes", "return not serving"),
        "request-unread",
        "came_and_went",
    ),
    _explored(
        "a restore trusts members that have stopped responding since its snapshot",
        _RACE,
        _rule("if not snapshot.is_fenced and not _is_corrupt(voters):", "if False:"),
        "request-returning",
        "stops_responding",
    ),
    Bug(
        "a restore trusts a fence that somebody has disarmed",
        _DELETED_CHECK,
        _rule("return is_fenced and {status.revision for status in serving} == {snapshot.revision}", "return True"),
        tests=(_REQUESTED, "-k", "disarmed"),
    ),
    _explored(
        "a restore ends a cluster during a pause",
        _DELETED_CHECK,
        core("rules/restore_checks.py", "    _pause,\n", ""),
        "request-pause",
    ),
    Bug(
        "a restore ends a cluster that has recovered since the question",
        _DELETED_CHECK,
        core("rules/restore_checks.py", "    _recovered_cluster,\n", ""),
        tests=("tests/unit/command/commands/restore/test_by_controller_last_checks.py", "-k", "recovers"),
    ),
    # The end of a restore
    _explored(
        "a restore shrinks the group",
        _ON_A_LAPTOP,
        (Edit(AWS + "autoscaling.py", "ShouldDecrementDesiredCapacity=False", "ShouldDecrementDesiredCapacity=True"),),
        "request-deploy",
    ),
    _explored(
        "writes stay fenced after a restore has failed",
        _DELETED_CHECK,
        core("planner.py", "    _Rule(final_snapshot.resume_writes),\n", ""),
        "request-pause",
    ),
    _explored(
        "a restore waits for ever for an instance on standby",
        _DELETED_CHECK,
        _rule("Lifecycle.STANDBY, ", ""),
        "request-aside",
    ),
    _explored(
        "a restore ends a cluster whose detached member it cannot terminate",
        _DELETED_CHECK,
        core("rules/restore_checks.py", "    _unterminable_instance,\n", ""),
        "request-aside",
    ),
    _explored(
        "a restore waits for ever for an instance without a member",
        _DELETED_CHECK,
        core("stored/stage.py", " | frozenset(progress.strays)", ""),
        "request-stray",
    ),
    _explored(
        "an earlier claim overwrites a restore that has begun",
        _RACE,
        core("stored/stage.py", "if not is_retired(previous) or", "if True or"),
        "request-second",
    ),
    Bug(
        "the store installs a claim without looking for a restore",
        _RACE,
        (Edit(AWS + "parameter_store.py", "as_successor_of(stored, claimed)", "claimed"),),
        tests=(_REQUESTED, "-k", "was_claimed"),
    ),
    _explored(
        "a restore is done although its cluster has other data",
        _ON_A_LAPTOP,
        core("stored/stage.py", " and next_snapshot.requested_at == progress.requested_at", ""),
        "request-earlier",
    ),
    # The second check
    Bug(
        "the second check lets a void restore begin",
        _DELETED_CHECK,
        core("invariants.py", "    _check_beginning(view, record)\n", ""),
        tests=_SECOND_CHECK,
    ),
    Bug(
        "the second check lets a restore end any cluster",
        _DELETED_CHECK,
        core("invariants.py", "        _check_replacing(view, previous, record)\n", ""),
        tests=_SECOND_CHECK,
    ),
    Bug(
        "the second check lets a restore terminate any instance",
        _DELETED_CHECK,
        core("invariants.py", "_require(is_old, 12,", "_require(True, 12,"),
        tests=_SECOND_CHECK,
    ),
    # Old instances that stay shutting-down
    _explored(
        "a restore does not wait for an old majority",
        _DELETED_CHECK,
        core("rules/lingering.py", "are_all_accepted and _are_minority(record, members)", "are_all_accepted"),
        "lingering-majority",
    ),
    _explored(
        "an old majority that returns is taken for the cluster",
        _DELETED_CHECK,
        core("observation/view.py", "if instance.instance_id in lingering:", "if False:"),
        "lingering-majority",
    ),
    _explored(
        "an old instance is forgotten once the new cluster has formed",
        _DELETED_CHECK,
        core("rules/publish.py", "without_terminated(view, previous.lingering_since)", "{}"),
        "lingering-minority",
    ),
    _explored(
        "a restore waits for a failed host to terminate",
        "EC2 can keep an instance on a failed host in shutting-down for hours",
        core("rules/formation.py", "if may_form_early(view, record):", "if False:"),
        "lingering-minority",
    ),
)

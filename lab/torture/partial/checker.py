"""Compares what the product reported and did during an incident with what the clients experienced. Pure.

No check depends on how long something takes. A report is judged by the writes around it. What must happen is awaited:
the failure lasts until ``missing_reports`` and ``missing_remedy`` return nothing.
"""

import itertools
from typing import TYPE_CHECKING, Final

from etcd_aws_cluster.core.facts.quorum import majority
from etcd_aws_cluster.core.rules.actions import MoveLeadership
from lab.history import some
from lab.torture.incidents import GRACE_S, SLOW_SYNC_S, Failure, Quorum, Remedy, Target
from lab.truth import denies_writes, names_member

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from lab.history import Write
    from lab.torture.incidents import Incident
    from lab.torture.partial.evidence import Evidence, Run, StatusReading

_RUNS_IN_A_ROW: Final = 3  # as many as the alarm QuorumLost evaluates
_SLOW_MS: Final = 1000 * SLOW_SYNC_S / 2  # a member's mean can include syncs from before the failure
_PATIENCE_S: Final = 2 * GRACE_S  # by then, a controller that replaces a member without need has decided to


def could_write(writes: Sequence[Write], began: float, ended: float) -> bool:
    """Whether the cluster accepted writes all the time: before, during and after it, in one term of one leader.

    A leader that loses its quorum steps down, which ends the term.
    """
    before = {write.header.raft_term for write in writes if write.ended <= began}
    during = {write.header.raft_term for write in writes if began < write.ended < ended}
    after = {write.header.raft_term for write in writes if write.began >= ended}
    return bool(before & during & after)


def missing_reports(incident: Incident, evidence: Evidence) -> list[str]:
    """What the clients, the metric and the status have yet to show."""
    missing = []
    if incident.quorum is Quorum.LOST:
        runs = _runs_in_outage(evidence)
        statuses = [status for status in evidence.statuses if status.began > _last_write(evidence)]
        situation = "while no client could write"
    else:
        runs = [run for run in evidence.runs if run.ended < _last_write(evidence)]
        statuses = [status for status in evidence.statuses if could_write(evidence.writes, status.began, status.ended)]
        situation = "while clients could write"

    has_quorum = incident.quorum is Quorum.CONFIRMED
    if not _has_streak(runs, quorum_lost=not has_quorum):
        values = [int(run.quorum_lost) for run in runs]
        missing.append(f"QuorumLost was not {int(not has_quorum)} in {_RUNS_IN_A_ROW} runs {situation}: {values}")

    statuses = [status for status in statuses if status.has_quorum is has_quorum]
    if not statuses:
        missing.append(f"no status reported {'a' if has_quorum else 'no'} confirmed quorum {situation}")
    elif incident.is_visible and not any(_named(incident, evidence, status) for status in statuses):
        missing.append(f"no status named exactly {', '.join(evidence.at_fault)}. The last was:\n{statuses[-1].text}")
    return missing


def missing_remedy(incident: Incident, evidence: Evidence) -> list[str]:
    """What the controller has yet to do. If that is nothing, it gets the time in which it could do harm."""
    match _expected_remedy(incident, evidence):
        case Remedy.REPLACE if not set(evidence.at_fault) <= set(evidence.replaced):
            return [f"{', '.join(evidence.at_fault)} was not replaced"]
        case Remedy.REPLACE:
            return []
        case Remedy.MOVE_LEADERSHIP if evidence.leader == evidence.first_leader:
            return [f"the leadership was not moved away from {evidence.first_leader}"]

    resumed = evidence.resumed
    if resumed is None or not any(run.began > resumed + _PATIENCE_S for run in evidence.runs):
        return [f"the controller has not run for {_PATIENCE_S} s after its pause"]
    return []


def judge(incident: Incident, evidence: Evidence) -> list[str]:
    """Return what the product has reported or done wrong."""
    return [
        *some(_false_statuses(evidence)),
        *some(_false_pages(evidence)),
        *some(_withdrawn_pages(incident, evidence)),
        *_needless_changes(incident, evidence),
    ]


def _expected_remedy(incident: Incident, evidence: Evidence) -> Remedy:
    """A member that is cut off gets one attempt to move the leadership, and is then replaced (decision 0038)."""
    is_cut_off = incident.failure is Failure.PARTITION and incident.remedy is Remedy.MOVE_LEADERSHIP
    if is_cut_off and evidence.has_failed_move and evidence.leader == evidence.first_leader:
        return Remedy.REPLACE
    return incident.remedy


def _false_statuses(evidence: Evidence) -> Iterator[str]:
    for status in evidence.statuses:
        if denies_writes(status.text) and could_write(evidence.writes, status.began, status.ended):
            yield f"clients could write, but the status said:\n{status.text}"


def _false_pages(evidence: Evidence) -> Iterator[str]:
    """QuorumLost may be bad while clients write only if the controller could not read a majority of the members."""
    quorum = majority(len(evidence.members))
    # The record keeps a loss of quorum until a later observation, so the first run after it can be bad too.
    for previous, run in itertools.pairwise(evidence.runs):
        is_explained = max(previous.unread_members, run.unread_members) >= quorum
        if run.quorum_lost and not is_explained and could_write(evidence.writes, previous.began, run.ended):
            after_s = run.ended - evidence.began
            yield f"QuorumLost was 1 after {after_s:.0f} s, although clients wrote and most members responded"


def _withdrawn_pages(incident: Incident, evidence: Evidence) -> Iterator[str]:
    """Once the metric is bad, it stays bad until a client can write."""
    if incident.quorum is not Quorum.LOST:
        return
    for previous, run in itertools.pairwise(_runs_in_outage(evidence)):
        if previous.quorum_lost and not run.quorum_lost:
            yield f"QuorumLost returned to 0 after {run.ended - evidence.began:.0f} s, although no client could write"


def _needless_changes(incident: Incident, evidence: Evidence) -> Iterator[str]:
    remedy = _expected_remedy(incident, evidence)
    replaceable = evidence.at_fault if remedy in {Remedy.REPLACE, Remedy.MAY_REPLACE} else ()
    for instance_id in evidence.replaced:
        if instance_id not in replaceable:
            yield f"{instance_id} was replaced without need"

    moves = [run for run in evidence.runs if MoveLeadership.__name__ in run.actions]
    if moves and incident.target is Target.ALL:
        yield "the leadership was moved, although all members had the same failure"
    if any(evidence.resumed is None or run.ended < evidence.resumed for run in moves):
        yield "the leadership was moved during a pause"


def _named(incident: Incident, evidence: Evidence, status: StatusReading) -> bool:
    """Whether a status points to the members at fault, and to no other."""
    if incident.failure is Failure.SLOW_DISK:
        named = {instance_id for instance_id, sync_ms in status.sync_ms.items() if sync_ms >= _SLOW_MS}
    else:
        named = {instance_id for instance_id in evidence.members if names_member(status.text, instance_id)}
    return named == set(evidence.at_fault)


def _last_write(evidence: Evidence) -> float:
    return max([evidence.began, *(write.ended for write in evidence.writes)])


def _runs_in_outage(evidence: Evidence) -> list[Run]:
    last_write = _last_write(evidence)
    return [run for run in evidence.runs if run.began > last_write]


def _has_streak(runs: Sequence[Run], *, quorum_lost: bool) -> bool:
    streaks = itertools.groupby(runs, lambda run: run.quorum_lost)
    return any(value is quorum_lost and len(list(streak)) >= _RUNS_IN_A_ROW for value, streak in streaks)

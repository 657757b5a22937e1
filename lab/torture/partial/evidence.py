"""What the clients experienced during an incident, and what the product reported. Times are monotonic seconds."""

import json
import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.rules.actions import MarkUnhealthy, MoveLeadership, Reason

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from lab.history import Write

_FAILED_RECORD_WRITE = re.compile(r"PutParameter for \S*/record (failed|came too late)")


@dataclass(frozen=True, kw_only=True)
class StatusReading:
    """One output of ``etcd-aws status``.

    Attributes:
        sync_ms: the column SYNC, by instance ID.
    """

    began: float
    ended: float
    text: str
    has_quorum: bool
    sync_ms: Mapping[str, float] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Run:
    """One run of the controller.

    Attributes:
        began: the end of the previous run, which is the earliest time at which this run can have begun.
        quorum_lost: the value of the metric that pages.
        unread_members: the highest number of members that one observation could not read.
        actions: the names of the actions that it has chosen.
    """

    began: float
    ended: float
    quorum_lost: bool
    unread_members: int = 0
    actions: tuple[str, ...] = ()


@dataclass(kw_only=True)
class Evidence:
    """All that is known about an incident.

    Attributes:
        members: the instances at its beginning.
        at_fault: the instances that the status must name, and that may be replaced.
        leader: the instance that leads now.
        began: when the failure had been applied.
        resumed: when the controller's pause ended; None during the pause.
        writes: all acknowledged writes of the seed.
        statuses: the readings while the failure lasted.
        runs: the runs while the failure lasted.
        replaced: the members that have left service since the beginning.
        has_failed_move: whether a call for a move of the leadership has failed before any replacement.
    """

    members: Sequence[str]
    at_fault: Sequence[str]
    first_leader: str
    leader: str
    began: float
    resumed: float | None = None
    writes: Sequence[Write] = ()
    statuses: list[StatusReading] = field(default_factory=list)
    runs: Sequence[Run] = ()
    replaced: Sequence[str] = ()
    has_failed_move: bool = False


def parse_runs(log: Iterable[str], *, epoch_offset_s: float) -> list[Run]:
    """Return the runs that have published QuorumLost. The first is left out, because its beginning is unknown.

    Args:
        log: the lines of the controller's log.
        epoch_offset_s: the wall clock minus the monotonic clock.
    """
    runs = []
    previous_end = None
    decisions = []
    for entry in (json.loads(line) for line in log if line.startswith("{")):
        if entry.get("message") == "decision":
            decisions.append(entry)
        if "_aws" not in entry:
            continue

        ended = entry["_aws"]["Timestamp"] / 1000 - epoch_offset_s
        if previous_end is not None and Metric.QUORUM_LOST in entry:
            run = Run(
                began=previous_end,
                ended=ended,
                quorum_lost=any(entry[Metric.QUORUM_LOST]),
                unread_members=max((len(decision["errors"]) for decision in decisions), default=0),
                actions=tuple(decision["action"] for decision in decisions if "action" in decision),
            )
            runs.append(run)
        previous_end = ended
        decisions = []
    return runs


def shows_failed_move(log: Iterable[str]) -> bool:
    """Whether a call for a move of the leadership has failed before the controller decided on any replacement.

    A move makes two calls: it writes the record, and then it calls etcd.
    """
    is_moving = False
    for line in log:
        entry = json.loads(line) if line.startswith("{") else {}
        if entry.get("message") != "decision":
            # The error is in a warning, or in a traceback if it has ended the run.
            if is_moving and _FAILED_RECORD_WRITE.search(line):
                return True
            continue

        if is_moving and _is_failed_transfer(entry["reason"], entry["detail"]):
            return True
        if entry.get("action") == MarkUnhealthy.__name__:
            return False
        is_moving = entry.get("action") == MoveLeadership.__name__
    return False


def _is_failed_transfer(reason: str, detail: str) -> bool:
    """Whether the decision that follows a move reports that etcd has refused it, or has not responded."""
    if reason == Reason.LEADERSHIP_MOVING.name:
        is_usual_wait = detail.endswith(" is replaced")
        return not is_usual_wait
    return reason == Reason.CHANGE_FAILED.name

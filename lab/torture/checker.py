"""Judges a seed by what the clients saw, the final state and the logs. Pure; each function returns what is wrong."""

import itertools
import json
import re
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from etcd_aws_cluster.api.names import backup_name
from etcd_aws_cluster.api.reasons import Reason
from lab.history import find_problems, some
from lab.torture.aws_errors import is_injected, is_missing_permission
from lab.torture.faults import Kind

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from lab.history import History, Write
    from lab.kv import Stored

_CLUSTER: Final = re.compile(r'"cluster-id":"([0-9a-f]+)"')
_BECAME_LEADER: Final = re.compile(r"\b([0-9a-f]+) became leader at term (\d+)")
_ERROR_MARKS: Final = ("InvariantViolationError", "Traceback", "[ERROR]")
_EXCEPTION: Final = re.compile(r"(?:\w+\.)*(\w+(?:Error|Exception))(?::|$)")
# A snapshot fails with these if a fault has taken the quorum, the member or AWS away. Its caller tries again.
_NO_SNAPSHOT: Final = frozenset({"NoQuorumError", "EtcdError", "SnapshotError", "UnusableSnapshotError", "AwsError"})
_AMBIGUOUS_TIME: Final = "several snapshots have this time"  # the runs take snapshots much more often than a schedule
_VERIFICATION_FAILED: Final = "verification failed"
_MIN_REQUESTS: Final = {"writes": 20, "reads": 5}  # one second of service, at the slowest pace of the clients
_TIMED_OUT: Final = "Task timed out"  # not an error: the next run continues the work


def judge(
    history: History,
    final: FinalState,
    *,
    etcd_logs: Iterable[str],
    function_log: Sequence[str],
    stops: int = 0,
    corrupted: bool = False,
) -> list[str]:
    """Run all checks, and return a sentence for each problem.

    Args:
        stops: how often the size was set to 0. Each stop can add a cluster ID, as each restore does.
        corrupted: whether a member was corrupted. Only then may a backup fail its verification, or the controller
            raise the CORRUPT alarm.
    """
    return [
        *find_problems(history, final.kept, clusters=1 + stops + len(history.restores)),
        *([] if corrupted else failed_verifications(function_log)),
        *([] if corrupted else raised_alarms(function_log)),
        *two_leaders(etcd_logs),
        *differing_hashes(final.hashes),
        *wrong_membership(final),
        *([] if final.has_authentication else ["authentication is disabled"]),
        *unexpected_errors(function_log),
    ]


@dataclass(frozen=True, kw_only=True)
class FinalState:
    """The cluster at the end of a seed, after it has settled.

    Attributes:
        desired: how many voters there should be.
        instances: lifecycle state by instance id.
        members: etcd's member list, as etcdctl lists it.
        record: the controller's record.
        hashes: hash of the keys at one revision, by client URL.
        kept: all that the writers wrote, read linearizable.
        has_authentication: whether etcd reports that authentication is enabled.
    """

    desired: int
    instances: Mapping[str, str]
    members: list[dict[str, Any]]
    record: dict[str, Any] | None
    hashes: Mapping[str, int]
    kept: Mapping[str, Stored]
    has_authentication: bool


def too_few_requests(history: History, *, since: float, until: float) -> list[str]:
    """Whether the clients were served too rarely between the first fault and the recovery to show anything.

    A client that cannot connect or log in loses no write and reads nothing stale, so the other checks would pass.
    """
    served = {
        "writes": sum(since <= write.began <= until for write in history.writes),
        "reads": sum(since <= read.began <= until for read in history.reads),
    }
    return [
        f"only {count} {name} succeeded from the first fault to the recovery, expected {_MIN_REQUESTS[name]} or more"
        for name, count in served.items()
        if count < _MIN_REQUESTS[name]
    ]


def stored_by(member_ids: Collection[int], writes: Sequence[Write]) -> list[Write]:
    """The writes that one of these members is sure to have: a member applies all earlier writes before it responds."""
    revision = max((write.header.revision for write in writes if write.header.member_id in member_ids), default=0)
    return [write for write in writes if write.header.revision <= revision]


def two_leaders(etcd_logs: Iterable[str]) -> list[str]:
    """Terms in which two members became leader, by the members' own logs.

    Status answers cannot show this: they pair the current leader with the term of the last applied entry. Terms are
    compared within each cluster, because one fault starts a second cluster.
    """
    leaders: dict[tuple[str, int], set[str]] = defaultdict(set)
    for log in etcd_logs:
        cluster = _CLUSTER.search(log)
        for member, term in _BECAME_LEADER.findall(log):
            leaders[cluster[1] if cluster else "", int(term)].add(member)
    return some(
        f"term {term} had the leaders {', '.join(sorted(members))}"
        for (_, term), members in sorted(leaders.items())
        if len(members) > 1
    )


def differing_hashes(hashes: Mapping[str, int]) -> list[str]:
    """Members whose keys differ at one revision."""
    if len(set(hashes.values())) <= 1:
        return []
    return [f"hashes differ: {', '.join(f'{url} {value}' for url, value in sorted(hashes.items()))}"]


def wrong_membership(final: FinalState) -> list[str]:
    """Differences between the instances, the members, the record and the desired capacity."""
    problems = []
    states, names = dict(final.instances), sorted(str(member.get("name", "")) for member in final.members)
    if list(states.values()) != ["InService"] * final.desired:
        problems.append(f"{final.desired} instances in service were expected, there are {states}")
    if names != sorted(states):
        problems.append(f"the members are {names}, the instances {sorted(states)}")
    learners = [member.get("name") for member in final.members if member.get("isLearner")]
    if learners:
        problems.append(f"learners are left: {learners}")
    record = final.record or {}
    recorded = {(each["instance"], int(each["id"] or "0", 16)) for each in record.get("members", [])}
    live = {(str(member.get("name", "")), int(member["ID"])) for member in final.members}
    if record.get("state") != "existing" or recorded != live:
        problems.append(f"the record is {record.get('state')} with {sorted(recorded)}, the members are {sorted(live)}")
    return problems


def unexpected_errors(function_log: Iterable[str]) -> list[str]:
    """Lines of the controller's log that no fault explains: broken safety rules, unexpected exceptions."""
    problems = []
    for line in _without_explained_errors(function_log):
        entry = _entry(line)
        if entry.get("message") == _VERIFICATION_FAILED:  # failed_verifications() judges it
            continue
        unexpected = entry.get("message") == "run failed" and entry.get("error_type") not in {"AwsError", None}
        if unexpected or entry.get("level") in {"ERROR", "CRITICAL"} or any(word in line for word in _ERROR_MARKS):
            problems.append(f"controller: {line[:600]}")
    return some(problems)


def failed_verifications(function_log: Iterable[str]) -> list[str]:
    """Snapshots that differ from the snapshot before them plus the stored changes."""
    return some(
        f"a backup failed verification: {entry.get('reason')}"
        for entry in map(_entry, function_log)
        if entry.get("message") == _VERIFICATION_FAILED
    )


def raised_alarms(function_log: Iterable[str]) -> list[str]:
    """Mismatches for which the controller has raised the CORRUPT alarm. A false alarm leaves no other trace."""
    return some(
        f"the controller raised the CORRUPT alarm: {entry.get('detail')}"
        for entry in map(_entry, function_log)
        if entry.get("message") == "decision" and entry.get("reason") == Reason.DATA_MISMATCH.name
    )


def timed_out_runs(function_log: Iterable[str]) -> int:
    """How many runs of the controller were ended by the function's timeout."""
    return sum(_TIMED_OUT in line for line in function_log)


def released_without_quorum(journal: Iterable[Mapping[str, Any]], lost_at: float) -> list[str]:
    """Instances whose lifecycle action was completed after the majority was lost."""
    return [
        f"{each['instance']} went to {each['to']} without a quorum"
        for each in journal
        if each["kind"] == "lifecycle" and each["at"] > lost_at and str(each["to"]).endswith(":Proceed")
    ]


def timed_out_hooks(journal: Iterable[Mapping[str, Any]]) -> list[str]:
    """Lifecycle hooks that timed out. The controller's heartbeats must prevent that."""
    return some(f"{each['instance']}: {each['to']} timed out" for each in journal if each["kind"] == "timeout")


def slow_members_replaced(journal: Iterable[Mapping[str, Any]], applied: Iterable[Mapping[str, Any]]) -> list[str]:
    """Instances that were replaced although their etcd was only slow. Applies only if there was no other fault."""
    faults = list(applied)
    slow = {target for each in faults if each["kind"] == Kind.SLOW_AT_CHECKS for target in each["targets"]}
    if any(each["kind"] != Kind.SLOW_AT_CHECKS for each in faults):
        return []
    return some(
        f"{each['instance']} was replaced: {each['cause']}"
        for each in journal
        if each["instance"] in slow and each["to"] == "Terminating" and "health check" in each["cause"]
    )


def decisions(function_log: Iterable[str]) -> list[str]:
    """The reasons of the controller's decisions, oldest first."""
    entries = map(_entry, function_log)
    return [str(entry["reason"]) for entry in entries if entry.get("message") == "decision"]


def _without_explained_errors(function_log: Iterable[str]) -> Iterator[str]:
    """The log without the failed snapshots and failed AWS calls that a fault explains, as entries or as tracebacks."""
    for is_text, group in itertools.groupby(function_log, lambda line: not line.startswith(("{", "START", "END"))):
        lines = list(group)
        raised = [found for found in map(_EXCEPTION.match, lines) if found]
        in_backup = any("etcd_aws_cluster/backup/function.py" in line for line in lines)
        if is_text and raised and _is_explained(raised[-1][1], raised[-1].string, in_backup=in_backup):
            continue
        if is_text and in_backup and _AMBIGUOUS_TIME in lines[-1]:
            continue
        for line in lines:
            entry = _entry(line)
            is_backup = str(entry.get("function_name")).startswith(backup_name(""))
            if not (is_backup and _is_explained(str(entry.get("exception_name")), line, in_backup=True)):
                yield line


def _is_explained(exception: str, message: str, *, in_backup: bool) -> bool:
    if in_backup:  # its calls also fail because a seed deletes the backups while the function runs
        return exception in _NO_SNAPSHOT and not is_missing_permission(message)
    return exception == "AwsError" and is_injected(message)


def _entry(line: str) -> dict[str, Any]:
    if not line.startswith("{"):
        return {}
    try:
        entry = json.loads(line)
    except ValueError:
        return {}
    return entry if isinstance(entry, dict) else {}

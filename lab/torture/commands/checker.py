"""Judges the commands of a seed. Pure; each function returns what is wrong.

A command that exits with 0 claims that its result held at some moment while it ran. Claims about data are checked
always, because neither a snapshot nor the data that a cluster began with changes later. Claims about the present, such
as "accepts writes", are checked only if no other command could have changed that before the check.

After each exit code 0, every acknowledged write must be in the cluster, or in a snapshot that a restore has named as
holding the replaced data. A backup that happens to have the write does not count.

A command that fails makes claims too: that its operation has failed, or that somebody has interfered. It may always
say that it does not know the outcome.
"""

import itertools
import re
from typing import TYPE_CHECKING, Final

from lab.history import some
from lab.local_aws.habits.model import MAX_READ_LAG_S
from lab.torture import claims

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from lab.history import Write
    from lab.torture.commands.evidence import Announcement, Cluster, Evidence, Run, SnapshotContent

_ENDS_A_CLUSTER: Final = frozenset({"restore", "stop"})
_BEGINS_A_CLUSTER: Final = frozenset({"restore", "start"})
_CHANGES_INSTANCES: Final = frozenset({"restore", "stop", "start", "refresh"})
_CLAIMS_WRITES: Final = frozenset({"restore", "start", "refresh", "status"})
_USABLE_STACK: Final = frozenset({"UPDATE_COMPLETE", "UPDATE_ROLLBACK_COMPLETE"})
_CONTINUED: Final = re.compile(r"Continuing the restore, with the data of ([\d:T-]+)")
_ELECTION_TIMEOUT_S: Final = 1.0
_TIME_PRECISION_S: Final = 1.0
_DISCOVERY_S: Final = 5.0  # the clients find a new cluster some time after it has formed


def judge(evidence: Evidence) -> list[str]:
    """Run all checks, and return a sentence for each problem."""
    problems = [f"{run} crashed" for run in evidence.runs if _has_crashed(run)]
    for run in evidence.runs:
        if run.exit_code == 0:
            problems += [f"{run} exited with 0, but {problem}" for problem in _false_claims(evidence, run)]
        elif run.has_failed and (truth := _refute_error(evidence, run)):
            problems.append(f"{run} failed, but {truth}: {claims.error_message(run.output) or run.output}")

    problems += _unexplained_clusters(evidence)
    problems += _broken_stacks(evidence)
    problems += some(f"lost: {write.key} is in no cluster and no named snapshot" for write in lost_writes(evidence))
    return problems


def lost_writes(evidence: Evidence) -> list[Write]:
    """Return the writes that are not accounted for at the end of the seed."""
    return _unaccounted_writes(evidence, evidence.final_keys, evidence.runs)


def _writes_missing_after(evidence: Evidence, run: Run) -> list[Write]:
    """Return the writes that were acknowledged before a command ended, and were not accounted for right after it."""
    if run.keys is not None:
        keys = run.keys
    elif run.command == "stop":  # the data of a stopped cluster is the snapshot that it will start from
        keys = _keys_in(evidence, run.snapshots())
    else:
        return []  # nothing serves. The next command that finds a cluster is checked for these writes too

    runs_so_far = [other for other in evidence.runs if other.began < run.probed_at]
    return [write for write in _unaccounted_writes(evidence, keys, runs_so_far) if write.ended < run.ended]


def _unaccounted_writes(evidence: Evidence, keys: frozenset[str], runs: list[Run]) -> list[Write]:
    """Return the writes that are not in ``keys``, were not replaced by these runs, and did not die with their hosts."""
    accounted_for = set(keys)
    for run in runs:
        if run.command == "restore":
            accounted_for |= _keys_in(evidence, [*run.newer_data(), *run.looked_up])
    for cluster in evidence.clusters:
        if cluster.has_lost_majority:
            accounted_for |= _last_keys(evidence, cluster)
    return [write for write in evidence.writes if write.key not in accounted_for]


def _keys_in(evidence: Evidence, names: Iterable[str]) -> frozenset[str]:
    snapshots = [snapshot for name in names for snapshot in evidence.snapshots.get(name, ())]
    return frozenset().union(*(snapshot.keys for snapshot in snapshots))


def _broken_stacks(evidence: Evidence) -> Iterator[str]:
    """The guard may refuse a deployment, but no command may leave the stack in a state that needs a repair."""
    for deployment in evidence.deployments:
        if deployment.stack_status not in _USABLE_STACK:
            yield f"a deployment has left the stack in {deployment.stack_status}: {deployment.error}"


def _has_crashed(run: Run) -> bool:
    # Python itself prints a traceback for a Ctrl-C that comes during the imports.
    return "Traceback" in run.output and "KeyboardInterrupt" not in run.output


def _false_claims(evidence: Evidence, run: Run) -> Iterator[str]:
    if run.command in _CLAIMS_WRITES and run.writable is None and not _overlaps(evidence, run, _ENDS_A_CLUSTER):
        yield "etcd accepts no writes"

    if missing := _writes_missing_after(evidence, run):
        yield f"{len(missing)} acknowledged writes, such as {missing[0].key}, are in no cluster and no named snapshot"

    if run.command == "restore" and "Nothing was changed" not in run.output:
        yield from _ended_recovered_cluster(evidence, run)
        yield from _false_restore(evidence, run)
    elif run.command == "stop":
        yield from _false_stop(evidence, run)
    elif run.arguments == ("backup",):
        yield from _false_backup(evidence, run)


def _refute_error(evidence: Evidence, run: Run) -> str | None:
    """Return the fact that contradicts the error of a command, or None if the error may be true."""
    rivals = _rivals(evidence, run)
    earlier_rivals = [rival for rival in rivals if rival.began < run.ended]

    # Only a running process resizes the group, whereas the controller continues the restore of a killed one.
    # The rollback of a deployment resizes the group too.
    is_deploying = _during(run, [(deployment.began, deployment.ended) for deployment in evidence.deployments])
    may_be_resized = is_deploying or any(rival.ended + MAX_READ_LAG_S >= run.began for rival in earlier_rivals)
    if claims.blames_a_resize(run.output) and not may_be_resized:
        return "nobody has resized the group"
    if claims.blames_a_restore(run.output) and not any(rival.command in _ENDS_A_CLUSTER for rival in earlier_rivals):
        return "no other restore has interfered"

    if _during(run, evidence.outages):
        return None
    return _refute_failure(evidence, run, rivals, is_deploying=is_deploying)


def _during(run: Run, periods: list[tuple[float, float]]) -> bool:
    return any(began < run.acts_until and run.began < ended for began, ended in periods)


def _refute_failure(evidence: Evidence, run: Run, rivals: list[Run], *, is_deploying: bool) -> str | None:
    """Return the fact that contradicts a command's failure. There was no outage meanwhile."""
    if claims.denies_quorum(run.output) and not rivals and _was_served_throughout(evidence, run):
        return "the cluster has accepted writes all the time"
    if run.command in _CHANGES_INSTANCES and run.has_taken_effect and not rivals and not is_deploying:
        return None if claims.admits_doubt(run.output) else "its operation was carried out"

    # Another restore may bring back the same data, and a stop may end the restored cluster while this command waits.
    is_disturbed = any(rival.command in _ENDS_A_CLUSTER for rival in rivals)
    if claims.denies_success(run.output) and not is_disturbed and _has_restored(evidence, run):
        return "a new cluster has the announced data"
    return None


def _rivals(evidence: Evidence, run: Run) -> list[Run]:
    """Return the other commands that could change instances while this one was at work, or a late read before."""
    return [
        other
        for other in _others(evidence, run)
        if other.command in _CHANGES_INSTANCES
        and other.began < run.acts_until
        and run.began < other.acts_until + MAX_READ_LAG_S
    ]


def _was_served_throughout(evidence: Evidence, run: Run) -> bool:
    """Whether the clients' writes during a command had no gap in which an election would fit."""
    acknowledged = sorted(write.ended for write in evidence.writes if run.began < write.ended < run.ended)
    moments = [run.began, *acknowledged, run.ended]
    return all(later - earlier < _ELECTION_TIMEOUT_S for earlier, later in itertools.pairwise(moments))


def _has_restored(evidence: Evidence, run: Run) -> bool:
    announcement = run.announcement()
    clusters = [cluster for cluster in evidence.clusters if run.began < cluster.first_seen < run.acts_until]
    return announcement is not None and any(_begins_with(evidence, cluster, announcement) for cluster in clusters)


def _overlaps(evidence: Evidence, run: Run, commands: frozenset[str]) -> bool:
    """Whether one of these commands, or an outage, was at work between a command's start and its check."""
    periods = [(other.began, other.acts_until) for other in _others(evidence, run) if other.command in commands]
    return any(began < run.probed_at and run.began < ended for began, ended in periods + evidence.outages)


def _others(evidence: Evidence, run: Run) -> list[Run]:
    return [other for other in evidence.runs if other is not run]


def _ended_recovered_cluster(evidence: Evidence, run: Run) -> Iterator[str]:
    """An operator who saw no quorum has not agreed to lose the writes of a cluster that was repaired since."""
    for snapshot in evidence.snapshots.get(run.saved_without_quorum() or "", ()):
        if any(write.began > run.began for write in _writes_to(evidence, snapshot.cluster_id)):
            yield "it has ended a cluster that had recovered"
            return


def _false_restore(evidence: Evidence, run: Run) -> Iterator[str]:
    requests = _requests_watched_by(evidence, run)
    if not requests:
        yield "no command has announced that restore"
        return

    candidates = [
        (cluster, announcement)
        for request, announcement in requests
        for cluster in evidence.clusters
        if cluster.first_seen > request.began and _begins_with(evidence, cluster, announcement)
    ]
    is_alone = not _overlaps(evidence, run, _ENDS_A_CLUSTER)
    if is_alone:
        candidates = [candidate for candidate in candidates if candidate[0].id == run.writable]
    if candidates:
        yield from _wrong_restore_point(evidence, run, candidates[0][1])
    elif is_alone or all(cluster.keys is not None for cluster in evidence.clusters if cluster.first_seen > run.began):
        yield f"no new cluster has the data of {requests[-1][1]}"


def _requests_watched_by(evidence: Evidence, run: Run) -> list[tuple[Run, Announcement]]:
    """Return the command itself, or those whose restore it may have continued, each with its announcement."""
    continued = _CONTINUED.search(run.output)
    requests = []
    for request in evidence.runs:
        announcement = request.announcement()
        if announcement and (request is run or (continued and announcement.time == continued[1])):
            requests.append((request, announcement))
    return requests


def _wrong_restore_point(evidence: Evidence, run: Run, announcement: Announcement) -> Iterator[str]:
    """Compare the restored data with what the operator has asked for."""
    alternatives = _announced_keys(evidence, announcement)
    if run.asked_until is not None:
        limit = run.asked_until + _TIME_PRECISION_S
        later = {write.key for write in evidence.writes if write.attempts == 1 and write.began > limit}
        if all(keys & later for keys in alternatives):
            yield "it has restored writes from after that time"
    elif run.restore_point:
        if not any(snapshot.keys in alternatives for snapshot in evidence.snapshots.get(run.restore_point, ())):
            yield f"it has restored {announcement.snapshot}"
    elif run.announcement():
        saved = _saved_since_last_restore(evidence, run)
        if not any(saved <= keys for keys in alternatives):
            yield f"{announcement.snapshot} lacks writes that an earlier backup or stop has saved"


def _saved_since_last_restore(evidence: Evidence, run: Run) -> set[str]:
    """Return the keys that the newest data must have, because no restore can have taken them away."""
    restores = [other for other in _others(evidence, run) if other.command == "restore" and other.began < run.ended]
    since = max((restore.acts_until for restore in restores), default=0.0)

    saved: set[str] = set()
    for other in evidence.runs:
        if (
            other.command in {"backup", "stop"}
            and other.exit_code == 0
            and since < other.began < other.ended < run.began
        ):
            snapshots = _snapshots_of(evidence, other)
            if snapshots and "--list" not in other.arguments:
                saved |= frozenset.intersection(*(snapshot.keys for snapshot in snapshots))
    return saved


def _false_stop(evidence: Evidence, run: Run) -> Iterator[str]:
    if run.writable is not None and not _overlaps(evidence, run, _BEGINS_A_CLUSTER):
        yield "etcd accepts writes"
    if "This stores a final snapshot" in run.output:
        yield from _incomplete_snapshot(evidence, run, until=run.ended)


def _false_backup(evidence: Evidence, run: Run) -> Iterator[str]:
    yield from _incomplete_snapshot(evidence, run, until=run.began)

    cluster_ids = {snapshot.cluster_id for snapshot in _snapshots_of(evidence, run)}
    if run.writable not in cluster_ids and not _overlaps(evidence, run, _ENDS_A_CLUSTER):
        yield "its snapshot is not of the running cluster"


def _incomplete_snapshot(evidence: Evidence, run: Run, *, until: float) -> Iterator[str]:
    """Require that the command's snapshot has all that its cluster had acknowledged at a moment."""
    missing = []
    for snapshot in _snapshots_of(evidence, run):
        writes = [write for write in _writes_to(evidence, snapshot.cluster_id) if write.ended < until]
        missing.append(sum(write.key not in snapshot.keys for write in writes))

    if not missing:
        yield "it names no snapshot that exists"
    elif min(missing):
        yield f"its snapshot lacks {min(missing)} acknowledged writes"


def _snapshots_of(evidence: Evidence, run: Run) -> list[SnapshotContent]:
    return [snapshot for name in run.snapshots() for snapshot in evidence.snapshots.get(name, ())]


def _unexplained_clusters(evidence: Evidence) -> Iterator[str]:
    """Each cluster must begin with all data of the one before it, or with the data that a restore has announced."""
    for previous, cluster in itertools.pairwise(evidence.clusters):
        if cluster.keys is None or _last_keys(evidence, previous) <= cluster.keys:
            continue

        # A restore that has had its result must not take effect again at a later start.
        runs = [run for run in evidence.runs if run.began < cluster.first_seen < run.acts_until + _DISCOVERY_S]
        announcements = filter(None, (run.announcement() for run in runs))
        if not any(_begins_with(evidence, cluster, announcement) for announcement in announcements):
            yield f"cluster {cluster.id:x} has neither the data of the cluster before it nor that of a restore"


def _begins_with(evidence: Evidence, cluster: Cluster, announcement: Announcement) -> bool:
    if cluster.keys is None:
        return False

    # A failed attempt to write may have taken effect, so a key with several attempts can be in any cluster.
    traceable = {
        write.key for write in evidence.writes if write.attempts == 1 and write.header.cluster_id != cluster.id
    }
    inherited = cluster.keys & traceable
    return any(inherited <= keys <= cluster.keys for keys in _announced_keys(evidence, announcement))


def _announced_keys(evidence: Evidence, announcement: Announcement) -> list[frozenset[str]]:
    """Return the keys of a restore point, once for each snapshot that has the announced name."""
    alternatives = []
    for snapshot in evidence.snapshots.get(announcement.snapshot, ()):
        writes = _writes_to(evidence, snapshot.cluster_id)
        changes = {write.key for write in writes if write.header.revision <= announcement.revision}
        alternatives.append(snapshot.keys | changes)
    return alternatives


def _last_keys(evidence: Evidence, cluster: Cluster) -> set[str]:
    """Return the keys that a cluster is known to have had at its end."""
    return {*(cluster.keys or ()), *(write.key for write in _writes_to(evidence, cluster.id))}


def _writes_to(evidence: Evidence, cluster_id: int) -> list[Write]:
    return [write for write in evidence.writes if write.header.cluster_id == cluster_id]

"""Compares what a command says at its end with what the fakes know. Words that are not listed here fail the test."""

import re
from typing import NamedTuple

from lab.truth import denies_writes

REPLACED_DATA = re.compile(r"The replaced data is in (\S+)")
_CONFIRMED_SNAPSHOT = re.compile(r"Snapshot: (\S+)")
_IMPORT = re.compile(r"Stored the import as (\S+)")
_FINAL_DATA = re.compile(r"The data is in (\S+)")


class Before(NamedTuple):
    """The state in which a command began."""

    resizes: int
    restore_request: str | None
    desired: int
    data: frozenset[str]


def observe(cluster):
    world = cluster.world
    request = world.store.parameters.get("restore-request")
    return Before(len(cluster.resizes), request, world.group.desired, frozenset(world.data()))


def check(result, cluster, before):
    """Raise an AssertionError if the command's last words are unknown, or if one of their claims is false."""
    if result.command == "status":
        _check_status(result, cluster)
    elif result.exit_code == 0:
        assert is_accomplished(result, cluster), "the command has succeeded without reaching its goal"
        _check_named_data(result, cluster, before)
    else:
        claims = [words for words in _CLAIMS_OF_ERRORS if re.search(words, result.error)]
        assert claims, "the error does not say what has become of the cluster"
        for words in claims:
            assert _CLAIMS_OF_ERRORS[words](cluster, before), f"this is not true: {words}"


def is_accomplished(result, cluster):
    """Whether the cluster is in the state that the command was meant to reach."""
    match result.command:
        case "stop":
            return not _running_in_group(cluster) and not cluster.world.write()
        case "start":
            return is_healthy(cluster)
        case "restore":
            return is_healthy(cluster) and _has_restored_data(result, cluster)
        case "destroy":
            return cluster.stack_status == "DELETE_COMPLETE" and not _running_in_group(cluster)
        case "backup":
            return True
    raise AssertionError(f"the goal of this command is unknown: {result.line}")


def confirmed_snapshot(result):
    """Return the name of the snapshot that a restore has described in its question, or None."""
    match = _IMPORT.search(result.output) or _CONFIRMED_SNAPSHOT.search(result.output)
    return match[1] if match else None


def named_snapshot(result):
    """Return the name of the snapshot in a restore's command line, or None."""
    return next((word for word in result.line.split() if "@" in word), None)


def began_with(cluster, name):
    """Whether the newest cluster began with exactly the data that this snapshot had when it was taken."""
    *earlier, newest = cluster.world.etcd.clusters
    earlier_writes = set().union(*(old.data for old in earlier))
    return newest.data & earlier_writes == cluster.taken[name]


def is_healthy(cluster):
    """Whether the cluster accepts writes, and has its size, with each voter in service that nobody has set aside."""
    world = cluster.world
    serving = world.in_service().intersection(cluster.running_instances())
    voters = _voters(cluster) - (cluster.set_aside - serving)
    size = world.group.desired if cluster.has_left_standby() else cluster.size
    return len(voters) == size and voters == serving and world.write()


def _running_in_group(cluster):
    return cluster.instances_in_group().intersection(cluster.running_instances())


def _voters(cluster):
    return {voter.name for voter in cluster.world.etcd.clusters[-1].voters}


def _has_restored_data(result, cluster):
    name = confirmed_snapshot(result) or named_snapshot(result)
    # A command that only follows a running restore of the latest data names no snapshot. An earlier command did.
    return name is None or began_with(cluster, name)


def _check_named_data(result, cluster, before):
    clusters = cluster.world.etcd.clusters
    if replaced := REPLACED_DATA.search(result.output):
        old = next(old for old in reversed(clusters[:-1]) if old.data >= before.data)
        assert cluster.data_of(replaced[1]) == old.data, "the snapshot lacks some of the replaced data"

    if result.command == "destroy":
        final = _FINAL_DATA.search(result.output)
        assert final, "no snapshot is named"
        is_blocked = cluster.set_aside and "The controller cannot take the final snapshot" in result.output
        is_unfenced = is_blocked or "Writes cannot be stopped" in result.output
        required = before.data if is_unfenced else clusters[-1].data
        assert cluster.data_of(final[1]) >= required, "the final snapshot lacks writes"


def _check_status(result, cluster):
    headline, _, _ = result.output.partition("\n")
    if result.exit_code == 0:
        running = {*cluster.running_instances(), *cluster.set_aside}
        assert _voters(cluster) <= running, "the status says healthy"
    if " is stopped" in headline or denies_writes(result.output):
        assert not cluster.world.write(), "the status denies that etcd accepts writes"


def _has_changed_nothing(cluster, before):
    now = observe(cluster)
    has_resized = now.resizes > before.resizes and now.desired != before.desired
    record = cluster.world.store.record
    is_restoring = bool(record.restore_progress and record.restore_progress.is_running)
    has_begun_restore = now.restore_request != before.restore_request and is_restoring
    return not has_resized and not has_begun_restore and now.data >= before.data


def _has_no_quorum(cluster, _before):
    voters = _voters(cluster)
    return 2 * len(voters.intersection(cluster.running_instances())) <= len(voters)


def _cannot_save_data(cluster, before):
    report = cluster.world.store.read().final_snapshot
    is_stop_blocked = bool(cluster.set_aside & _voters(cluster))
    return bool(report and report.error) or is_stop_blocked or _has_no_quorum(cluster, before)


_CLAIMS_OF_ERRORS = {
    "nothing was changed|was not stopped|changed nothing|has not begun": _has_changed_nothing,
    "nothing was deleted": lambda cluster, _: cluster.stack_status == "CREATE_COMPLETE",
    "no quorum|without a quorum|lost its quorum": _has_no_quorum,
    "somebody has stopped": lambda cluster, _: cluster.world.group.desired == 0,
    "the data is not saved yet|without one, add --force": _cannot_save_data,
    "The stop is cancelled": lambda cluster, before: cluster.world.group.desired == before.desired,
    "continues without this command|will keep trying": lambda *_: True,  # the test waits for that
}

"""In each kind of cluster, a command keeps the data or asks first, and gives only advice that can work there."""

import re

import pytest

from etcd_aws_cluster.core.errors import SnapshotError
from tests.infra.advice import assert_no_problems
from tests.infra.cluster_kinds import KINDS, ClusterOfKind
from tests.support.operations import count_running, has_all_data, scale

COMMANDS = [
    "status etcd",
    "backup etcd",
    "stop etcd --yes",
    "start etcd --size 5",
    "refresh etcd --yes",
    "restore etcd --yes",
    "destroy etcd --yes",
    "free-space etcd --yes",
]
PROMISES_OF_BACKUPS = re.compile("since the last backup|[Ee]arlier backups are kept|Its snapshots|newest backup")


@pytest.fixture(params=KINDS)
def cluster(request, monkeypatch, capsys):
    return ClusterOfKind(monkeypatch, capsys, KINDS[request.param])


def run(cluster, line):
    """Run a command, check its advice, and return its exit code and its output."""
    exit_code, output = cluster.run(line)
    assert "Traceback" not in output
    assert_no_problems(output.splitlines(), cluster.kind.stack)
    if not cluster.kind.stack.has_backups:
        assert not PROMISES_OF_BACKUPS.search(output)
    return exit_code, output


def advised_cancellation(output):
    """Return the arguments of the command with which the output says to cancel a stop."""
    return re.search(r"ancel the stop: `?etcd-aws (start [^`\n]+)", output)[1].replace("MEMBERS", "3")


@pytest.mark.parametrize("line", COMMANDS)
def test_yes_alone_loses_no_data_and_leaves_no_write_blocked(cluster, line):
    exit_code, _ = run(cluster, line)
    cluster.world.live(minutes=3)

    assert not cluster.has_lost_data()
    if exit_code or cluster.is_first_cluster_running:
        assert has_all_data(cluster.world)


@pytest.mark.parametrize("line", ["restore etcd --yes", "destroy etcd --yes"])
def test_a_command_that_advises_force_succeeds_with_it(cluster, line):
    exit_code, output = run(cluster, line)
    if exit_code == 0:
        assert not cluster.has_lost_data()
    elif "--force" in output:
        forced_code, forced_output = run(cluster, f"{line} --force")
        assert forced_code == 0
        assert "took too long" not in output + forced_output
    else:
        assert "takes no backups" in output


def test_size_0_saves_all_data_or_says_how_to_cancel_the_stop(cluster):
    is_stop_safe = cluster.status()["size_zero"] == ""

    scale(cluster.world, 0)

    assert not cluster.has_lost_data()
    assert (count_running(cluster.world) == 0) == is_stop_safe
    if not is_stop_safe:
        assert_cancellation_works(cluster)


def test_a_failing_stop_says_how_to_cancel_it(cluster):
    cluster.world.backups.failures = [SnapshotError("S3 refuses")] * 1000

    scale(cluster.world, 0)

    assert_cancellation_works(cluster)


def assert_cancellation_works(cluster):
    status_code, status = run(cluster, "status etcd")
    stop_code, stop = run(cluster, "stop etcd --yes")
    assert (status_code, stop_code) == (1, 2)
    assert "DataNotSaved" in status
    assert advised_cancellation(status) == advised_cancellation(stop)

    assert run(cluster, advised_cancellation(stop))[0] == 0
    assert cluster.is_first_cluster_running
    assert has_all_data(cluster.world)


@pytest.mark.parametrize("record", [None, "{"])
def test_after_a_discard_the_advice_for_an_unusable_record_works(cluster, record):
    assert run(cluster, "discard etcd --yes")[0] == 0
    scale(cluster.world, 0)
    assert count_running(cluster.world) == 0

    if record:
        cluster.world.store.parameters["record"] = record
    else:
        del cluster.world.store.parameters["record"]
    _, output = run(cluster, "repair-record etcd --yes")

    assert ("etcd-aws restore" in output) == cluster.kind.stack.has_backups

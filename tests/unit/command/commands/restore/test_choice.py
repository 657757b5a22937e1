"""A completed restore is repeated only if that is useful, with either procedure."""

import re

import pytest

from tests.unit.command.command_harness import CommandHarness


@pytest.fixture(params=["by the controller", "by resizing"])
def cluster(request, monkeypatch, capsys):
    cluster = CommandHarness(monkeypatch, capsys)
    cluster.is_old_stack = request.param == "by resizing"
    return cluster


@pytest.mark.usefixtures("backup")
def test_a_completed_restore_is_not_repeated_although_there_are_new_automatic_snapshots(cluster):
    cluster.run("restore etcd --yes")
    cluster.back_up()
    exit_code, output = cluster.run("restore etcd --yes")
    assert (exit_code, "done already" in output, cluster.generation) == (0, True, 2)
    assert not re.search("replaced data|Restore: ", output)

    exit_code, output = cluster.run("restore etcd --yes --again")
    assert (exit_code, cluster.generation) == (0, 3)
    assert "restores it again" in output
    assert "done already" not in output


@pytest.mark.usefixtures("backup")
def test_a_restore_after_a_new_manual_snapshot_is_not_a_repetition(cluster):
    cluster.run("restore etcd --yes")
    cluster.back_up("manual.db")
    assert cluster.run("restore etcd --yes")[0] == 0
    assert cluster.generation == 3


@pytest.mark.usefixtures("backup")
def test_a_completed_restore_is_repeated_if_its_cluster_is_lost(cluster):
    cluster.run("restore etcd --yes")
    cluster.lose_instances(3)
    exit_code, output = cluster.run("restore etcd --yes --force")
    assert (exit_code, cluster.generation) == (0, 3), output
    assert cluster.world.write()


@pytest.mark.parametrize("has_quorum", [True, False])
def test_a_completed_restore_is_repeated_only_if_its_cluster_has_no_quorum(stack, has_quorum):
    stack.restore()
    stack.changes.clear()
    stack.next_records = iter([{"state": "existing", "generation": 3}])
    if not has_quorum:
        stack.lose_quorum(revision=1)
    stack.restore(force=True)
    assert bool(stack.changes) != has_quorum

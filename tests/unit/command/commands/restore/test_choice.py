"""A completed restore is repeated only if that is useful."""

import pytest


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


@pytest.mark.usefixtures("backup")
@pytest.mark.parametrize("has_quorum", [True, False])
def test_a_completed_restore_is_repeated_only_if_its_cluster_has_no_quorum(cluster, has_quorum):
    assert cluster.run("restore etcd --yes")[0] == 0
    if not has_quorum:
        cluster.lose_instances(2)

    exit_code, output = cluster.run("restore etcd --yes --force")

    assert exit_code == 0, output
    assert cluster.generation == (2 if has_quorum else 3)

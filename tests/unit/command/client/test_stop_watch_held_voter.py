"""``stop`` and ``destroy`` wait for the final snapshot, however long a voter has been leaving."""

import pytest

from tests.support.held_voters import hold_voter, slow_down_final_snapshots, wait
from tests.support.operations import count_running


@pytest.mark.parametrize("was_cancelled", [False, True])
@pytest.mark.parametrize("command", ["stop", "destroy"])
def test_a_cluster_with_a_held_voter_stops_with_all_its_data(cluster, command, was_cancelled):
    world = cluster.world
    hold_voter(world)
    if was_cancelled:
        world.backups.failures = [RuntimeError("S3 refuses")] * 99
        assert "The stop is cancelled" in cluster.run("destroy etcd --yes")[1]
        world.backups.failures = []
        wait(world, minutes=30)
        assert len(world.store.record.leaving_since) == 2
    slow_down_final_snapshots(world, 90)

    exit_code, output = cluster.run(f"{command} etcd --yes")

    assert exit_code == 0, output
    assert count_running(world) == 0
    assert world.backups.stored[world.store.record.next_snapshot.version] == world.written

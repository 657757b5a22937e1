"""What ``etcd-aws restore`` does alike, whether the controller restores or the command resizes the group."""

import re

import pytest

from tests.support.operations import has_all_data, keep_new_hosts_from_booting, request_restore
from tests.unit.command.command_harness import CommandHarness


@pytest.fixture(params=["by the controller", "by resizing"])
def cluster(request, monkeypatch, capsys):
    cluster = CommandHarness(monkeypatch, capsys)
    cluster.is_old_stack = request.param == "by resizing"
    return cluster


def test_a_restore_replaces_the_data_and_names_the_snapshot_that_undoes_it(cluster, backup):
    old_data = set(cluster.world.data())

    exit_code, output = cluster.run("restore etcd --yes")

    assert exit_code == 0, output
    assert bool(cluster.resizes) == cluster.is_old_stack
    assert cluster.world.data() & old_data == backup[1]

    replaced = re.search(r"replaced.db@\S+", output)[0]
    assert cluster.run(f"restore etcd {replaced} --yes")[0] == 0
    assert cluster.world.data() >= old_data


@pytest.mark.usefixtures("backup")
def test_the_new_cluster_gets_the_revision_of_the_verified_snapshot(cluster):
    cluster.inspection = {"revision": 10**17}
    assert cluster.run("restore etcd --yes")[0] == 0
    assert cluster.world.store.claims[2].next_snapshot.revision == 10**17


@pytest.mark.usefixtures("backup")
def test_a_restore_that_loses_a_race_during_the_prompt_changes_nothing(cluster, monkeypatch):
    def restore_meanwhile(_question):
        request_restore(cluster.world, "other")
        cluster.world.live(minutes=3)
        return "etcd"

    monkeypatch.setattr("builtins.input", restore_meanwhile)
    exit_code, output = cluster.run("restore etcd")

    assert (exit_code, "nothing was changed" in output) == (2, True)
    cluster.world.live(minutes=3)
    assert cluster.generation == 2


@pytest.mark.usefixtures("backup")
def test_after_a_lost_quorum_the_surviving_member_has_the_newest_data(cluster):
    cluster.lose_instances(2)
    exit_code, output = cluster.run("restore etcd --yes")
    assert exit_code == 0, output
    assert has_all_data(cluster.world)


@pytest.mark.parametrize("lost", [2, 3])
@pytest.mark.parametrize("is_forgotten", [False, True], ids=["at once", "the next morning"])
def test_terminated_instances_need_no_force(cluster, backup, lost, is_forgotten):
    instances = set(sorted(cluster.world.in_service())[:lost])
    cluster.lose_instances(lost)
    if is_forgotten:
        cluster.world.live(minutes=2)
        cluster.world.group.instances.forgotten |= instances

    status = cluster.status()
    assert {member["instance"] for member in status["members"] if member["instance_state"] == "terminated"} == instances
    assert status["plan"]["reason"] == "QUORUM_LOST"

    exit_code, output = cluster.run("restore etcd --yes")
    assert (exit_code, "failed" in output) == (0, False), output
    assert cluster.world.data() >= backup[1]


@pytest.mark.usefixtures("backup")
def test_an_instance_that_only_does_not_respond_needs_force_which_is_explained(cluster):
    cluster.world.stop_for_good(max(cluster.world.in_service()))
    cluster.lose_instances(2)
    exit_code, output = cluster.run("restore etcd --yes")
    assert exit_code == 2
    assert re.search(r"add --force\n--force accepts all .*\n.*even if the final snapshot fails", output)


def test_a_survivor_is_restored_although_there_is_no_backup(cluster):
    cluster.lose_instances(2)
    exit_code, output = cluster.run("restore etcd --yes")
    assert exit_code == 0, output
    assert has_all_data(cluster.world)


def test_without_a_backup_a_running_cluster_is_not_restored(cluster):
    exit_code, output = cluster.run("restore etcd --yes --force")
    assert (exit_code, "there is no snapshot" in output) == (2, True)
    assert not cluster.snapshots


@pytest.mark.usefixtures("backup")
def test_a_group_whose_new_instances_cannot_read_snapshots_is_restored_only_with_force(cluster):
    read_status = cluster.status
    cluster.status = lambda: read_status() | {"size_zero": "any wording", "size_zero_code": "hosts-cannot-restore"}

    exit_code, output = cluster.run("restore etcd --yes")
    assert (exit_code, "docs/attach.md" in output) == (2, True)
    assert not {"restore-request", "restore"} & cluster.world.store.parameters.keys()

    assert cluster.run("restore etcd --yes --force")[0] == 0


@pytest.mark.usefixtures("backup")
def test_a_cluster_that_does_not_form_is_an_error_that_names_the_replaced_data(cluster):
    keep_new_hosts_from_booting(cluster.world)
    exit_code, output = cluster.run("restore etcd --yes")
    assert exit_code == 2
    assert re.search(r"(?s)did not form.*etcd-aws restore etcd replaced.db@", output)


@pytest.mark.usefixtures("backup")
@pytest.mark.parametrize("kind", ["pending", "problems"])
def test_a_restore_names_the_users_and_dns_records_that_are_missing(cluster, kind):
    cluster.setup[kind] = ["the DNS name is taken"]
    exit_code, output = cluster.run("restore etcd --yes")
    assert (exit_code, "the DNS name is taken" in output, "is back" in output) == (2, True, False)


# A cluster that recovers while the operator reads the question


def majority(world):
    return [world.endpoint(instance_id) for instance_id in sorted(world.in_service())[:2]]


def restore_while(cluster, monkeypatch, event):
    """Confirm the restore of a cluster without a quorum. The event happens during the last question."""
    for endpoint in majority(cluster.world):
        cluster.world.etcd.hang(endpoint)

    def answer(question):
        if "replace its data" in question:
            event()
        return "etcd"

    monkeypatch.setattr("builtins.input", answer)
    return cluster.run("restore etcd")


def repair(world):
    for endpoint in majority(world):
        world.etcd.heal(endpoint)
    assert world.write()


@pytest.mark.usefixtures("backup")
@pytest.mark.parametrize("can_store", [True, False], ids=["snapshots work", "snapshots fail"])
def test_a_cluster_that_has_a_quorum_again_is_not_restored(cluster, monkeypatch, can_store):
    world = cluster.world

    def recover():
        repair(world)
        if not can_store:
            world.backups.failures = [RuntimeError("S3 refuses")] * 9

    exit_code, output = restore_while(cluster, monkeypatch, recover)

    assert exit_code == 2
    assert "nothing was changed, because the cluster has recovered" in output
    world.live(minutes=1)
    assert has_all_data(world)


@pytest.mark.usefixtures("backup")
def test_the_writes_of_a_quorum_that_came_and_went_are_not_rolled_back(cluster, monkeypatch):
    world = cluster.world

    def write_once():
        repair(world)
        for endpoint in majority(world):
            world.etcd.hang(endpoint)

    exit_code, output = restore_while(cluster, monkeypatch, write_once)

    assert exit_code == 2
    assert "nothing was changed, because the cluster has newer data" in output
    assert cluster.run("restore etcd --yes --force")[0] == 0
    assert has_all_data(world)

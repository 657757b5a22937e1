"""Commands keep working in a bucket without versioning, and warn until a snapshot has a version again."""

import pytest

from etcd_aws_cluster.api import backup_operations as operations
from tests.fakes.fake_functions import restore_point

WARNING = "Each snapshot overwrites the last one of its kind, also another cluster's."
REMEDY = "aws s3api put-bucket-versioning --bucket backups --versioning-configuration Status=Enabled"


def run(cluster, line):
    exit_code, output = cluster.run(line)
    assert exit_code == 0, output
    return " ".join(output.split())


@pytest.mark.parametrize("line", ["status etcd", "backup etcd", "backup etcd --list", "stop etcd --yes"])
def test_a_command_warns_once_while_the_newest_snapshot_has_no_version(cluster, line):
    cluster.set_versioning("Suspended")
    cluster.back_up()
    output = run(cluster, line)
    assert (output.count(WARNING), output.count(REMEDY)) == (1, 1)


def test_the_warnings_end_with_the_first_snapshot_that_has_a_version(cluster):
    cluster.set_versioning("Suspended")
    cluster.back_up()
    cluster.set_versioning("Enabled")
    for line in ("backup etcd", "backup etcd --list", "status etcd", "stop etcd --yes"):
        assert WARNING not in run(cluster, line)


def test_a_stop_warns_before_it_asks(cluster, monkeypatch):
    cluster.set_versioning("Suspended")
    cluster.back_up()
    monkeypatch.setattr("builtins.input", lambda _question: "no")
    assert WARNING in cluster.run("stop etcd")[1]


def test_a_stop_warns_of_its_own_snapshot_and_the_start_has_all_writes(cluster):
    cluster.back_up()
    cluster.set_versioning("Suspended")
    assert WARNING in run(cluster, "stop etcd --yes")
    run(cluster, "start etcd")
    assert cluster.world.data() >= cluster.world.written


def test_destroy_names_the_final_snapshot_and_not_a_newer_null_version(cluster):
    cluster.set_versioning("Suspended")
    run(cluster, "stop etcd --yes")
    (final,) = cluster.snapshots
    cluster.world.backups.add("hourly.db", frozenset({"of another cluster"}))
    assert f"The data is in last.db@{final['time']}" in run(cluster, "destroy etcd --yes")


def test_destroy_does_not_name_a_snapshot_with_which_another_cluster_has_overwritten_the_final_one(cluster):
    cluster.set_versioning("Suspended")
    run(cluster, "stop etcd --yes")
    foreign = cluster.snapshots[0] | {"time": "2100-01-01T00:00:00+00:00"}
    cluster.functions.respond(operations.SelectRestorePoint, restore_point(foreign, origin="the cluster 'users'"))

    output = run(cluster, "destroy etcd --yes")

    assert "the final snapshot is lost" in output
    assert "The data is in" not in output

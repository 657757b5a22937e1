"""What ``etcd-aws restore`` does about a snapshot with a CORRUPT alarm."""

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.backup.inspection import Findings
from tests.support.operations import has_all_data
from tests.unit.command.commands.restore.outcomes import (
    assert_refused,
    assert_restored,
    report_inspection,
    restored_snapshot,
)

CORRUPT = Findings(corrupt_members=[0xABC], revision=9).verdict(is_running=True)
(WARNING,) = CORRUPT["notes"]


@pytest.mark.parametrize(("source", "key"), [("", "hourly.db"), ("--from cluster:etcd", "imported.db")])
def test_a_script_needs_force_to_restore_a_snapshot_with_a_corrupt_alarm(cluster, backup, source, key):
    cluster.inspection = CORRUPT
    snapshots = list(cluster.snapshots)

    output = assert_refused(
        cluster, f"restore etcd {backup[0]} {source} --yes", "from before the CORRUPT alarm, or add --force"
    )

    assert WARNING in output
    assert cluster.snapshots == snapshots
    with pytest.raises(ClientError, match="404"):
        cluster.head_object(Key="imported.db")

    assert_restored(cluster, f"restore etcd {backup[0]} {source} --yes --force", key)
    assert cluster.data_of(restored_snapshot(cluster).version) == backup[1]


@pytest.mark.usefixtures("backup")
def test_an_operator_is_warned_of_the_alarm_and_prompted_only_once(cluster, monkeypatch, capsys):
    cluster.inspection = CORRUPT
    was_warned = []

    def confirm(_question):
        was_warned.append(WARNING in capsys.readouterr().out)
        return "etcd"

    monkeypatch.setattr("builtins.input", confirm)
    assert_restored(cluster, "restore etcd --from cluster:etcd", "imported.db")
    assert was_warned == [True]


@pytest.mark.usefixtures("backup")
def test_a_corrupt_cluster_is_rebuilt_from_its_correct_member_without_force(cluster):
    cluster.lose_instances(2)
    report_inspection(cluster, "replaced.db", **CORRUPT)
    assert WARNING in assert_restored(cluster, "restore etcd --yes", "replaced.db")
    assert has_all_data(cluster.world)


def test_a_corrupt_cluster_is_restored_from_an_earlier_backup_without_force(cluster, backup):
    report_inspection(cluster, "replaced.db", **CORRUPT)
    assert WARNING not in assert_restored(cluster, "restore etcd --yes", "hourly.db")
    assert cluster.data_of(restored_snapshot(cluster).version) == backup[1]

"""The run that stores the changes, through the handler of the backup function."""

from unittest.mock import Mock

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.stored.record import RecordState
from tests.support.lambda_harness import MIB
from tests.unit.backup.function_harness import HOURLY_RUN, STORE_CHANGES, VERIFY

pytestmark = pytest.mark.filterwarnings("ignore:No application metrics to publish")


def test_changes_count_as_stored_only_when_they_continue_a_snapshot(backup):
    backup.configure(changes_bucket="changes")
    assert backup.invoke(STORE_CHANGES) == {"stored": 0}
    assert backup.metrics == {"ChangesStored": 0}

    backup.clock.sleep(60)
    assert backup.invoke(STORE_CHANGES) == {"stored": 1}
    assert backup.metrics == {"ChangesStored": 1}


@pytest.mark.parametrize("event", [STORE_CHANGES, VERIFY, {"changes": True}, {"prove": True}])
def test_a_schedule_that_outlives_continuous_backup_stores_and_publishes_nothing(backup, event):
    backup.invoke(event)
    assert not backup.snapshots
    assert not backup.snapshots
    assert not backup.metrics


def test_a_change_of_users_needs_a_new_snapshot(backup):
    backup.configure(changes_bucket="changes")
    backup.invoke(STORE_CHANGES)
    backup.etcd.auth.revision += 1
    backup.clock.sleep(60)

    assert backup.invoke(STORE_CHANGES) == {"stored": 0}
    assert len(backup.snapshots) == 2


def test_a_snapshot_without_the_revision_of_users_is_followed_by_another(backup):
    backup.configure(changes_bucket="changes")
    backup.invoke(STORE_CHANGES)
    del backup.snapshots[0].metadata["users-revision"]
    backup.clock.sleep(60)

    assert backup.invoke(STORE_CHANGES) == {"stored": 0}


def test_only_the_schedule_uses_the_raft_index_as_the_auth_revision_of_etcd_3_4(backup):
    """The log grows with each write, so continuous backup would take a snapshot each minute."""
    backup.configure(changes_bucket="changes")
    backup.etcd.users_revision = Mock(side_effect=EtcdError("etcd 3.4 has no such call"))
    backup.invoke(STORE_CHANGES)
    for process in backup.etcd.processes.values():
        process.applied_index += 1
    backup.clock.sleep(3600)

    assert backup.invoke(STORE_CHANGES) == {"stored": 1}
    assert backup.invoke(HOURLY_RUN)["key"] == "hourly.db"


def test_an_outage_is_published_as_missing_changes_and_a_stop_is_not(backup):
    backup.configure(changes_bucket="changes")
    backup.kill(0, 1, 2)
    assert "no member could be read" in backup.invoke(STORE_CHANGES)["error"]
    assert backup.metrics == {"ChangesStored": 0}

    backup.change_record(state=RecordState.RETIRED)
    assert backup.invoke(STORE_CHANGES) == {"stored": 1}


def test_an_unreadable_manual_snapshot_does_not_stop_the_continuous_backup(backup, monkeypatch):
    head_object = backup.s3.head_object

    def deny_manual(**request):
        if request["Key"] == "manual.db":
            raise ClientError({"Error": {"Code": "403", "Message": "Forbidden"}}, "HeadObject")
        return head_object(**request)

    backup.configure(changes_bucket="changes")
    backup.invoke(STORE_CHANGES)
    monkeypatch.setattr(backup.s3, "head_object", deny_manual)

    assert backup.invoke(STORE_CHANGES) == {"stored": 1}


def test_extra_snapshots_are_rarer_behind_a_nat_gateway(backup):
    backup.configure(changes_bucket="changes")
    backup.etcd.database_bytes = 20 * MIB

    def paid_until(*, has_nat):
        backup.s3.objects.clear()
        backup.invoke(STORE_CHANGES | {"has_nat": has_nat})
        return ChangeBucket(backup.s3, "changes").read_state("snapshots")["paid_until"]

    assert paid_until(has_nat=True) > paid_until(has_nat=False)

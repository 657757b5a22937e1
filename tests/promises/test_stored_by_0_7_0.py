"""The current code reads each key that release 0.7.0 has added.

``stored_by_0_7_0.json`` was written by that release's code, and never changes. The properties of its custom resources
are as CloudFormation sends them in a rollback: resolved, and as strings.
"""

import json
from pathlib import Path

from etcd_aws_cluster.api.metrics import START_KEY
from etcd_aws_cluster.api.symptoms import Fault
from etcd_aws_cluster.aws.account import _root_volume_mismatches
from etcd_aws_cluster.core.facts.stall import Stall
from etcd_aws_cluster.core.stored.record import FaultTimer, Replacement
from etcd_aws_cluster.deployment.guard.properties import Deployment
from tests.promises.lifecycles import rewrite
from tests.promises.stored_values import assert_keeps, store_with

STORED = json.loads(Path(__file__).with_name("stored_by_0_7_0.json").read_bytes())
WRITTEN_AT = 1798600000


def released_store(name):
    return store_with(name, json.dumps(STORED[name]), STORED["restore-request"]["sent_at"])


def test_a_rewrite_of_the_record_keeps_each_key():
    assert_keeps(rewrite("record", json.dumps(STORED["record"])), STORED["record"])


def test_the_faults_of_members_are_read():
    record = released_store("record").read().record

    assert record.faults == {"i-01": FaultTimer(Fault.SLOW_DISK, since=WRITTEN_AT, confirmed_at=WRITTEN_AT + 60)}
    assert record.fault_replacement == Replacement("i-02", WRITTEN_AT)


def test_a_restore_request_is_read_whole():
    request = released_store("restore-request").read().restore_request

    assert request.forming_generation == 2
    assert_keeps(request.to_json(), STORED["restore-request"])


def test_the_start_and_the_stall_of_the_last_run_are_read():
    numbers = released_store("last-run").reports.last_metrics()

    assert numbers[START_KEY] == WRITTEN_AT
    assert Stall.from_numbers(numbers) == Stall(generation=1, committed_index=42, seen_at=WRITTEN_AT + 60)


def test_the_last_backup_is_read_with_its_metadata():
    store = released_store("last-backup")
    snapshot = store.reports.last_backup()

    assert (snapshot["key"], snapshot["version"]) == ("hourly.db", "v8")
    assert store.reports.last_backup_metadata(snapshot) == {"cluster-id": "c1", "revision": "42"}


def test_the_guard_reads_the_bucket_and_the_secret_of_the_etcd_user():
    deployment = Deployment.from_properties(STORED["guard"], STORED["guard"])

    assert deployment.bucket == "central"
    assert deployment.users.operator_secret_arn.endswith(":secret:etcd-user-AbCdEf")


def test_the_account_check_reads_the_root_volume():
    image = {
        "RootDeviceName": "/dev/sda1",
        "BlockDeviceMappings": [{"DeviceName": "/dev/sda1", "Ebs": {"VolumeSize": 21}}],
    }

    wrong_device, too_small = _root_volume_mismatches(image, STORED["account-check"])

    assert "not /dev/xvda" in wrong_device
    assert "etcd:volume_gib is 20" in too_small

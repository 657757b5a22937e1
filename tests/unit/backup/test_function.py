"""The backup function through its handler: each event reaches its rule, with the facts of the cluster and the bucket.

The other files in this folder test the details of each rule.
"""

import json
import os
from dataclasses import replace
from unittest.mock import Mock

import pytest
from aws_lambda_powertools.utilities.metadata import LambdaMetadata
from botocore.exceptions import ClientError

from etcd_aws_cluster.api.backup_operations import UnknownOperationError
from etcd_aws_cluster.api.restore import Phase, RestoreProgress, RestoreRequest
from etcd_aws_cluster.api.snapshots import NoSuchSnapshotError
from etcd_aws_cluster.api.stage import Purpose
from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup
from etcd_aws_cluster.backup import function, schedule
from etcd_aws_cluster.backup.inspection import Inspector
from etcd_aws_cluster.backup.trial_restore import CannotRunError
from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import AwsError, EtcdError, RecordError, SnapshotError
from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.core.stored.record import RecordState, Restore
from tests.fakes.fake_auth import FakeAuth
from tests.support.lambda_harness import MIB, LambdaHarness, put_events, snapshot_file, with_damaged_page

pytestmark = pytest.mark.filterwarnings("ignore:No application metrics to publish")

OWNER = "111122223333/eu-west-1/orders"
OTHER_OWNERS = {
    "account": "444455556666/eu-west-1/orders",
    "region": "111122223333/us-east-1/orders",
    "cluster": "111122223333/eu-west-1/users",
}
HOURLY_RUN = {"every_min": 60, "has_nat": False}
# The stack adds "list" to these events, so that the function of an earlier release only lists the snapshots.
QUICK_RUN = {"every_min": 1, "has_nat": False, "list": True}
STORE_CHANGES = {"changes": True, "has_nat": False, "list": True}
VERIFY = {"prove": True, "list": True}
MEASURE_COPY = {"copy": True, "list": True}
ATTEMPT = 1_700_000_000


class BackupFunction(LambdaHarness):
    """The backup function of a cluster that has two keys.

    Attributes:
        metrics: What the last invocation has published.
    """

    def __init__(self, monkeypatch, capsys):
        super().__init__(monkeypatch)
        self._capsys = capsys
        self.metrics = {}
        self.configure(backup_bucket="snapshots", etcd_version="3.5.30")
        self.etcd.write("a")
        self.etcd.write("b")

    @property
    def snapshots(self):
        """The objects in the bucket, the oldest first."""
        return self.s3.objects["snapshots"]

    def invoke(self, event, _context=None):
        self._capsys.readouterr()
        try:
            return function.handle(event, self.context)
        finally:
            assert not self.etcd.is_open
            self.metrics = self._printed_metrics()

    def add_snapshot(self, key, content=None, **metadata):
        """Store a snapshot a minute after the previous one, and return it as commands name it."""
        self.clock.sleep(60)
        own = {"owner": OWNER, "cluster-id": f"{self.cluster.cluster_id:x}", "revision": "3"}
        metadata = {name: value for name, value in (own | metadata).items() if value}
        stored = self.s3.add("snapshots", key, content or snapshot_file(["a", "b"]), metadata)
        return {
            "time": stored.stored_at.isoformat(),
            "key": key,
            "version": stored.version,
            "bytes": len(stored.content),
        }

    def add_change(self, key):
        """Store the write of revision 4 in the bucket with the changes."""
        self.clock.sleep(60)
        segment = Segment(f"{self.cluster.cluster_id:x}", int(self.clock.now() * 1000), after=3, until=4)
        ChangeBucket(self.s3, "changes").add(segment, [{"events": put_events([key], first_revision=4)}])

    def request_final_snapshot(self):
        """Do what the controller does before the group becomes empty, and return the function's report."""
        self.change_record(snapshot_attempt=ATTEMPT)
        self.invoke({"last": True})
        return self.store.read().final_snapshot

    def request_restore(self, version):
        """Begin the restore of this version of ``hourly.db``."""
        request = RestoreRequest(id="1", key="hourly.db", version=version, group_arn="", replaces_generation=1)
        self.store.parameters["restore-request"] = request.to_json()
        self.change_record(restore_progress=RestoreProgress(id="1", phase=Phase.SAVING, requested_at=ATTEMPT))

    def save_for_restore(self):
        """Do what the controller does before a restore, and return the function's report."""
        self.change_record(snapshot_purpose=Purpose.RESTORE, snapshot_attempt=ATTEMPT)
        return self.request_final_snapshot()

    def lose_all_instances(self):
        self.kill(0, 1, 2)
        self.change_record(terminated_since=dict.fromkeys(self.instances, ATTEMPT))

    def source_of(self, stored):
        """Return the position of the member that a stored snapshot was taken of."""
        member_ids = [f"{member_id:x}" for member_id in self.cluster.members]
        return member_ids.index(stored.metadata["member-id"])

    def _printed_metrics(self):
        printed = {}
        for line in map(json.loads, self._capsys.readouterr().out.splitlines()):
            for directive in line.get("_aws", {}).get("CloudWatchMetrics", ()):
                assert line["cluster"] == "orders"
                printed |= {metric["Name"]: sum(line[metric["Name"]]) for metric in directive["Metrics"]}
        return printed


@pytest.fixture
def backup(monkeypatch, capsys, tmp_path):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setenv("PATH", "")  # so that no inspection finds an etcd to start
    monkeypatch.setattr(schedule, "BACKOFF", schedule.Backoff())
    function._connect.cache_clear()
    yield BackupFunction(monkeypatch, capsys)
    function._connect.cache_clear()


def run_in_zone_of(backup, member, monkeypatch):
    """The lab's model of Auto Scaling has no zone IDs, so this replaces the adapter's method."""
    zones = {"use1-az1": {backup.instances[member]}}
    monkeypatch.setattr(AutoScalingInstanceGroup, "instances_in", lambda _group, zone_id: zones[zone_id])
    monkeypatch.setattr("etcd_aws_cluster.backup.source.get_lambda_metadata", lambda: LambdaMetadata("use1-az1"))


# Snapshots on request


@pytest.mark.parametrize(
    ("event", "key"),
    [
        ({}, "daily.db"),
        ({"take": ""}, "daily.db"),
        ({"take": "manual"}, "manual.db"),
        ({"take": "replaced"}, "replaced.db"),
    ],
)
def test_a_snapshot_is_stored_under_the_key_of_its_kind_and_its_size_is_published(backup, event, key):
    taken = backup.invoke(event)

    (stored,) = backup.snapshots
    assert (stored.key, stored.content) == (key, snapshot_file(["a", "b"]))
    assert (taken["key"], taken["version"]) == (key, stored.version)
    assert backup.metrics == {"BackupSize": len(stored.content)}


def test_a_snapshot_has_the_metadata_that_later_runs_and_earlier_releases_read(backup):
    backup.etcd.auth = FakeAuth(is_enabled=True, revision=7)
    backup.invoke({})
    expected = {"cluster-id": f"{backup.cluster.cluster_id:x}", "etcd-version": "3.5.30"}
    expected |= {"revision": "3", "users-revision": "7"}
    assert expected.items() <= backup.snapshots[0].metadata.items()


@pytest.mark.parametrize("kind", ["any/name", "last", "hourly", ["manual"], pytest.param("x" * 10**6, id="long")])
def test_a_caller_cannot_choose_the_key_of_a_snapshot(backup, kind):
    with pytest.raises(UnknownOperationError, match=r"^unknown event .{1,200}\. Nothing was done") as raised:
        backup.invoke({"take": kind})
    assert json.dumps(kind)[:10] in str(raised.value)
    assert not backup.snapshots


@pytest.mark.parametrize(
    "event", [{"key1": "value1"}, {"drill": "true"}, {"list": False}, {"take": "manual", "fence": True}, None, []]
)
def test_an_unknown_event_is_an_error_and_not_a_snapshot(backup, event):
    with pytest.raises(UnknownOperationError):
        backup.invoke(event)
    assert not backup.snapshots


def test_the_last_backup_is_recorded_for_the_status_unless_it_has_replaced_data(backup):
    manual = backup.invoke({"take": "manual"})
    backup.invoke({"take": "replaced"})
    assert backup.store.last_backup()["version"] == manual["version"]
    position = {"cluster-id": f"{backup.cluster.cluster_id:x}", "revision": f"{1 + len(backup.cluster.data)}"}
    assert backup.store.last_backup_metadata(manual["version"]) == position
    assert backup.store.last_backup_metadata("another version") is None


def test_a_snapshot_succeeds_even_if_it_cannot_be_recorded_for_the_status(backup):
    backup.store.fail_next("claim")
    assert backup.invoke({"take": "manual"})["bytes"] > 0
    assert backup.store.last_backup() is None


@pytest.mark.parametrize("event", [{}, HOURLY_RUN])
def test_a_stopped_cluster_has_a_backup_of_size_0(backup, event):
    backup.change_record(state=RecordState.RETIRED)
    assert backup.invoke(event) == {"bytes": 0}
    assert backup.metrics == {"BackupSize": 0}


def test_no_backup_is_published_if_the_record_is_unreadable(backup):
    backup.store.parameters["record"] = "not JSON"
    with pytest.raises(RecordError):
        backup.invoke({})
    assert not backup.metrics


@pytest.mark.parametrize("member", range(3))
@pytest.mark.parametrize("event", [{}, STORE_CHANGES])
def test_the_member_in_the_functions_zone_is_read(backup, monkeypatch, event, member):
    backup.configure(changes_bucket="changes")
    run_in_zone_of(backup, member, monkeypatch)
    backup.invoke(event)
    assert backup.source_of(backup.snapshots[0]) == member


@pytest.mark.parametrize(("remaining_s", "is_stored"), [(160, True), (159, False)])
def test_a_snapshot_is_aborted_a_minute_before_the_function_times_out(backup, remaining_s, is_stored):
    backup.context.remaining_s = remaining_s
    backup.etcd.on_snapshot = lambda: backup.clock.sleep(100)
    if is_stored:
        backup.invoke({})
    else:
        with pytest.raises(SnapshotError, match="took too long"):
            backup.invoke({})
    assert bool(backup.snapshots) is is_stored


@pytest.mark.parametrize("corrupt", range(3))
def test_a_snapshot_of_a_corrupt_cluster_has_the_data_of_the_majority(backup, corrupt):
    backup.corrupt(corrupt)
    assert backup.invoke({"take": "manual"})["key"] == "manual.db"
    assert backup.source_of(backup.snapshots[0]) != corrupt


def test_a_snapshot_is_stored_as_replaced_data_if_no_majority_agrees(backup):
    backup.corrupt(0, 1)
    assert backup.invoke({"take": "manual"})["key"] == "replaced.db"


def test_a_snapshot_of_replaced_data_reports_that_the_members_have_different_data(backup):
    request = {"take": "replaced", "without_quorum": True}
    assert "members_differ" not in backup.invoke(request)

    backup.corrupt(0, 1)
    assert backup.invoke(request)["members_differ"]


# Without a quorum


@pytest.mark.parametrize("event", [{}, {"take": "manual"}, {"take": "manual", "without_quorum": False}, HOURLY_RUN])
def test_an_ordinary_snapshot_needs_a_quorum(backup, event):
    backup.kill(0, 1)
    with pytest.raises(EtcdError, match="no quorum is confirmed"):
        backup.invoke(event)
    assert not backup.snapshots
    assert not backup.metrics


@pytest.mark.parametrize("newest", [0, 1])
def test_without_a_quorum_the_member_with_the_newest_log_is_saved(backup, newest):
    backup.kill(2)
    backup.etcd.partition(backup.endpoints[0])
    backup.etcd.processes[backup.instances[newest]].applied_index += 1

    taken = backup.invoke({"take": "replaced", "without_quorum": True})

    (stored,) = backup.snapshots
    assert (stored.key, backup.source_of(stored)) == ("replaced.db", newest)
    assert taken["has_quorum"] is False
    assert taken["silent"] == [backup.instances[2]]
    assert (taken["cluster"], taken["revision"]) == (f"{backup.cluster.cluster_id:x}", 3)


def test_with_the_stacks_own_user_and_ca_the_etcd_client_can_get_a_certificate_for_root(backup):
    """A login with a password needs a quorum. tests/contract/etcd/test_grpc_status.py uses such a client."""
    signer = backup.add_signer()
    backup.configure(own_user_secret="arn:secret", policy={"client_scheme": "https"})
    backup.invoke({"list": True})
    assert not signer.requests

    backup.etcd_options["root_tls"]()

    assert [request["root"] for request in signer.requests] == [True]


def test_a_function_without_an_administrators_password_gets_no_certificate_for_root(backup):
    backup.add_signer()
    backup.configure(policy={"client_scheme": "https"})
    backup.invoke({"list": True})
    assert backup.etcd_options["root_tls"] is None


def test_without_any_member_there_is_nothing_to_save(backup):
    backup.kill(0, 1, 2)
    with pytest.raises(EtcdError, match="no member could be read"):
        backup.invoke({"take": "replaced", "without_quorum": True})


# Scheduled snapshots and their copy


def test_a_scheduled_run_takes_a_snapshot_only_after_a_change(backup):
    for has_changed, expected in [(False, ["daily.db"]), (False, ["daily.db"]), (True, ["daily.db", "hourly.db"])]:
        if has_changed:
            backup.etcd.write("c")
        backup.clock.sleep(3600)
        backup.invoke(HOURLY_RUN)
        assert [stored.key for stored in backup.snapshots] == expected
        assert backup.metrics == {"BackupSize": len(backup.snapshots[-1].content)}


def test_a_quick_run_times_out_before_the_next_run_and_publishes_no_backup(backup):
    backup.etcd.on_snapshot = lambda: backup.clock.sleep(55)
    assert backup.invoke(QUICK_RUN) is None
    assert not backup.snapshots
    assert not backup.metrics

    assert backup.invoke(HOURLY_RUN)["key"] == "daily.db"


@pytest.mark.parametrize(
    ("copy", "event", "tagging"), [("copy", HOURLY_RUN, "copy=true"), ("copy", QUICK_RUN, ""), ("", HOURLY_RUN, "")]
)
def test_hourly_snapshots_are_tagged_for_the_copy(backup, copy, event, tagging):
    backup.configure(backup_copy=copy)
    backup.add_snapshot("daily.db", revision="2")
    backup.clock.sleep(3600)

    backup.invoke(event)

    assert (backup.snapshots[-1].key, backup.snapshots[-1].tagging) == ("hourly.db", tagging)


def test_the_lag_of_the_copy_counts_only_the_clusters_own_snapshots(backup):
    backup.add_snapshot("daily.db")
    backup.snapshots[0].replication_status = "COMPLETED"
    backup.add_snapshot("hourly.db", owner=OTHER_OWNERS["cluster"])
    backup.add_snapshot("hourly.db")
    backup.clock.sleep(300)

    assert backup.invoke(MEASURE_COPY)["behind_s"] == 300
    assert backup.metrics == {"CopyLag": 300}


# Continuous backup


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


@pytest.mark.parametrize(("key_in_snapshot", "failures"), [("c", 0), ("another key", 1)])
def test_the_verification_publishes_its_failures(backup, key_in_snapshot, failures):
    backup.configure(changes_bucket="changes")
    backup.add_snapshot("daily.db")
    backup.add_change("c")
    backup.add_snapshot("hourly.db", snapshot_file(["a", "b", key_in_snapshot]), revision="4")

    assert backup.invoke(VERIFY) == {"proven": 1 - failures, "doubts": failures}
    assert backup.metrics == {"BackupsInDoubt": failures}


def test_a_restore_point_includes_the_changes_after_its_snapshot(backup):
    backup.configure(changes_bucket="changes")
    snapshot = backup.add_snapshot("daily.db")
    backup.add_change("c")

    point = backup.invoke({"list": True, "select": {}})

    assert (point["snapshot"], point["revision"], point["pieces"]) == (snapshot, 4, 1)


# The restore test


def test_the_restore_test_publishes_the_number_of_keys(backup, monkeypatch):
    monkeypatch.setattr(Inspector, "_trial_restore", Mock())  # tests/contract starts etcd
    backup.add_snapshot("daily.db")
    assert backup.invoke({"drill": True})["keys"] == 2
    assert backup.metrics == {"BackupKeys": 2}


def test_the_restore_test_of_a_corrupt_snapshot_publishes_nothing(backup):
    backup.add_snapshot("daily.db", with_damaged_page(snapshot_file(["a"])))
    with pytest.raises(SnapshotError, match="its database is damaged"):
        backup.invoke({"drill": True})
    assert not backup.metrics


def test_the_restore_test_needs_etcd_if_the_function_has_enough_memory(backup):
    backup.add_snapshot("daily.db")
    with pytest.raises(CannotRunError, match="was skipped, and needs a higher etcd:function_memory_mib"):
        backup.invoke({"drill": True})
    assert not backup.metrics

    backup.context.memory_limit_in_mb = "512"
    with pytest.raises(CannotRunError, match="no URL from which to download the cluster's etcd"):
        backup.invoke({"drill": True})


def test_a_restore_test_that_no_setting_enables_is_reported_as_skipped_and_raises_no_alarm(backup, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.backup.inspection._ENTRY_BYTES", 10**10)
    backup.add_snapshot("daily.db")

    assert backup.invoke({"drill": True})["outcome"] == "skipped"
    assert backup.metrics == {"BackupKeys": 0}


def test_a_restore_test_without_enough_time_fails_only_if_more_memory_would_help(backup, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.backup.inspection._BYTES_A_SECOND", 1)
    backup.add_snapshot("daily.db")
    with pytest.raises(CannotRunError, match="needs a higher etcd:function_memory_mib"):
        backup.invoke({"drill": True})

    backup.context.memory_limit_in_mb = "1024"
    assert backup.invoke({"drill": True})["outcome"] == "skipped"


def test_the_files_of_a_restore_test_that_timed_out_are_removed(backup, tmp_path):
    leftover = tmp_path / f"restore-test-{os.getpid()}-abc"
    leftover.mkdir()
    backup.invoke({"drill": True})
    assert not leftover.exists()


# Ownership


@pytest.mark.parametrize("part", OTHER_OWNERS)
def test_a_snapshot_is_foreign_if_any_part_of_its_owner_differs(backup, part):
    own = backup.add_snapshot("daily.db")
    foreign = backup.add_snapshot("daily.db", owner=OTHER_OWNERS[part])

    assert backup.invoke({"list": True, "select": {}})["snapshot"] == own
    assert [bool(row["origin"]) for row in backup.invoke({"list": True, "origins": True})] == [True, False]
    assert f"it is from the cluster '{OTHER_OWNERS[part]}'" in backup.invoke({"check": foreign})["problem"]
    assert backup.invoke({"check": foreign, "any_origin": True})["problem"] == ""


@pytest.mark.parametrize("owner", [OWNER, *OTHER_OWNERS.values()])
def test_a_new_snapshot_names_the_functions_account_region_and_cluster(backup, owner):
    account, region, cluster = owner.split("/")
    backup.configure(cluster_name=cluster)
    context = replace(backup.context, invoked_function_arn=f"arn:aws:lambda:{region}:{account}:function:backup:live")

    function.handle({"take": "manual"}, context)

    assert backup.snapshots[0].metadata["owner"] == owner


def test_a_snapshot_without_an_owner_is_used_in_the_stacks_own_bucket(backup):
    backup.configure(has_own_bucket=True)
    snapshot = backup.add_snapshot("daily.db", owner="", **{"cluster-id": "abc"})
    assert backup.invoke({"list": True, "select": {}})["snapshot"] == snapshot


def test_a_snapshot_without_an_owner_is_used_in_a_shared_bucket_only_if_the_record_knows_it(backup):
    earlier = backup.add_snapshot("last.db", owner="", **{"cluster-id": "abc"})
    with pytest.raises(NoSuchSnapshotError):
        backup.invoke({"list": True, "select": {}})

    backup.change_record(next_snapshot=Restore(key="last.db", version=earlier["version"], requested_at=1))
    assert backup.invoke({"list": True, "select": {}})["snapshot"] == earlier

    current = backup.add_snapshot("daily.db", owner="")
    assert backup.invoke({"list": True, "select": {}})["snapshot"] == current


@pytest.mark.parametrize("state", ["deployed again", "written since", "own bucket", "a time is given"])
def test_a_destroyed_clusters_final_snapshot_is_the_default_until_its_successor_has_a_key(backup, state):
    backup.configure(has_own_bucket=state == "own bucket")
    final = backup.add_snapshot("manual.db", **{"cluster-id": "abc"})
    backup.add_snapshot("manual.db", revision="1")
    newest = backup.add_snapshot("hourly.db", revision="2" if state == "written since" else "1")
    selection = {"until": backup.clock.now() + 1} if state == "a time is given" else {}

    point = backup.invoke({"list": True, "select": selection})

    assert point["snapshot"] == (final if state == "deployed again" else newest)
    assert any("were skipped" in note for note in point["notes"]) == (state == "deployed again")


# The check before a restore


def test_a_corrupt_snapshot_is_refused(backup):
    snapshot = backup.add_snapshot("daily.db", with_damaged_page(snapshot_file(["a"])))
    assert "its database is damaged" in backup.invoke({"check": snapshot})["problem"]


def test_a_snapshot_above_the_quota_is_refused(backup):
    backup.configure(etcd_quota_bytes=100)
    assert "Raise etcd:quota_mib" in backup.invoke({"check": backup.add_snapshot("daily.db")})["problem"]


def test_a_snapshot_is_refused_unless_the_functions_user_is_an_administrator_in_it(backup):
    secret = {"SecretString": json.dumps({"username": "operator", "password": "secret"})}
    backup.clients["secretsmanager"] = Mock(get_secret_value=Mock(return_value=secret))
    backup.configure(etcd_user_secret="arn:secret")
    usable = backup.add_snapshot("daily.db", snapshot_file(["a"], administrator="operator"))
    locked = backup.add_snapshot("daily.db", snapshot_file(["a"], administrator="somebody"))

    assert backup.invoke({"check": usable})["problem"] == ""
    assert "it has no user operator with the role root" in backup.invoke({"check": locked})["problem"]


@pytest.mark.parametrize("state", ["healthy", "one member is down", "no quorum", "stopped", "never started"])
def test_a_risk_stops_only_the_restore_of_a_cluster_with_a_quorum(backup, state):
    locked = backup.add_snapshot("daily.db", snapshot_file(["a"], administrator="somebody"))
    if state == "one member is down":
        backup.kill(0)
    elif state == "no quorum":
        backup.kill(0, 1)
    elif state == "stopped":
        backup.change_record(state=RecordState.RETIRED)
    elif state == "never started":
        del backup.store.parameters["record"]
    has_quorum = state in {"healthy", "one member is down"}

    inspection = backup.invoke({"check": locked})

    assert "the Lambda functions would be unable to log in" in inspection["risks"][0]
    assert bool(inspection["problem"]) is has_quorum
    assert backup.invoke({"list": True, "select": {}})["has_quorum"] is has_quorum


# The final snapshot


def test_no_final_snapshot_is_taken_unless_the_record_requests_one(backup):
    backup.invoke({"last": True})
    assert not backup.snapshots
    assert backup.etcd.write("still writable")


@pytest.mark.parametrize(("purpose", "key"), [(Purpose.STOP, "last.db"), (Purpose.RESTORE, "replaced.db")])
def test_the_purpose_decides_where_the_final_snapshot_is_stored(backup, purpose, key):
    backup.change_record(snapshot_attempt=ATTEMPT, snapshot_purpose=purpose)
    backup.invoke({"last": True})
    assert [stored.key for stored in backup.snapshots] == [key]


def test_the_final_snapshot_is_stored_once_after_writes_have_stopped(backup):
    final = backup.request_final_snapshot()
    backup.invoke({"last": True})

    (stored,) = backup.snapshots
    assert (final.attempt, final.key, final.version, final.revision) == (ATTEMPT, "last.db", stored.version, 3)
    assert not backup.etcd.write("too late")


@pytest.mark.parametrize("intact", range(3))
def test_the_final_snapshot_is_of_a_member_that_passes_the_inspection(backup, intact):
    backup.etcd.damaged_disks = set(backup.instances) - {backup.instances[intact]}
    assert backup.request_final_snapshot().key == "last.db"
    assert [backup.source_of(stored) for stored in backup.snapshots] == [intact]


def test_there_is_no_final_snapshot_if_all_members_fail_the_inspection(backup):
    backup.etcd.damaged_disks = set(backup.instances)
    final = backup.request_final_snapshot()
    assert "its database is damaged" in final.error
    assert not final.key
    assert not backup.snapshots


@pytest.mark.parametrize("corrupt", range(3))
def test_before_corruption_is_repaired_the_wrong_data_and_the_right_data_are_stored(backup, corrupt):
    backup.corrupt(corrupt)

    final = backup.request_final_snapshot()

    wrong, right = backup.snapshots
    assert (wrong.key, right.key) == ("replaced.db", "manual.db")
    assert backup.source_of(wrong) == corrupt != backup.source_of(right)
    assert (final.attempt, final.version, final.is_fenced) == (ATTEMPT, right.version, False)
    assert final.variants == (f"replaced.db@{wrong.stored_at.isoformat()}",)


def test_corruption_is_not_repaired_if_no_member_has_incorrect_data(backup):
    backup.corrupt()
    assert "no responding member has incorrect data" in backup.request_final_snapshot().error


@pytest.mark.parametrize("corrupt", range(3))
def test_a_restore_of_a_corrupt_cluster_saves_the_right_data_and_names_the_wrong_data(backup, corrupt):
    backup.corrupt(corrupt)
    final = backup.save_for_restore()

    right, wrong = backup.snapshots
    assert backup.source_of(wrong) == corrupt != backup.source_of(right)
    assert final.version == right.version
    assert f"replaced.db@{wrong.version} ({backup.instances[corrupt]})" in final.skipped_checks


def test_a_restore_saves_every_member_if_all_have_different_data(backup):
    backup.corrupt(0, 1)
    final = backup.save_for_restore()
    assert sorted(map(backup.source_of, backup.snapshots)) == [0, 1, 2]
    assert (len(final.variants), final.unread) == (2, ())


def test_a_restore_without_a_quorum_reports_the_voters_that_were_not_read(backup):
    backup.kill(0, 1)
    assert backup.save_for_restore().unread == tuple(sorted(backup.instances[:2]))


def test_a_restore_keeps_a_snapshot_that_fails_verification(backup):
    backup.etcd.damaged_disks = set(backup.instances)
    final = backup.save_for_restore()
    assert "cannot be restored" in final.verification_error
    assert final.version == backup.snapshots[-1].version


def test_a_crashed_verification_does_not_cost_a_restore_its_final_snapshot(backup, monkeypatch):
    monkeypatch.setattr(Inspector, "_inspect", Mock(side_effect=MemoryError))
    final = backup.save_for_restore()

    (stored,) = backup.snapshots
    assert (final.key, final.version) == ("replaced.db", stored.version)
    assert "did not finish" in final.verification_error


def test_a_repeated_request_keeps_the_report_on_a_snapshot_that_is_not_verified_yet(backup, monkeypatch):
    monkeypatch.setattr(Inspector, "_inspect", Mock(side_effect=SystemExit))
    with pytest.raises(SystemExit):
        backup.save_for_restore()
    monkeypatch.setattr(function.time, "time", lambda: ATTEMPT + 59)
    backup.invoke({"last": True})

    (stored,) = backup.snapshots
    final = backup.store.read().final_snapshot
    assert (final.key, final.unverified_key, final.version) == ("", "replaced.db", stored.version)


def test_the_repetition_of_a_killed_verification_ends_the_attempt(backup, monkeypatch):
    monkeypatch.setattr(Inspector, "_inspect", Mock(side_effect=SystemExit))
    with pytest.raises(SystemExit):
        backup.save_for_restore()
    monkeypatch.setattr(function.time, "time", lambda: ATTEMPT + 60)
    backup.invoke({"last": True})

    (stored,) = backup.snapshots
    final = backup.store.read().final_snapshot
    assert (final.key, final.version) == ("replaced.db", stored.version)
    assert "did not finish" in final.verification_error


@pytest.mark.parametrize("is_missing", [False, True])
def test_a_restore_reports_whether_its_requested_snapshot_is_missing(backup, is_missing):
    version = backup.add_snapshot("hourly.db")["version"]
    backup.request_restore("deleted" if is_missing else version)
    assert backup.save_for_restore().is_requested_missing is is_missing


def test_a_missing_snapshot_is_reported_also_if_the_verification_is_killed(backup, monkeypatch):
    monkeypatch.setattr(Inspector, "_inspect", Mock(side_effect=SystemExit))
    backup.request_restore("deleted")
    with pytest.raises(SystemExit):
        backup.save_for_restore()
    assert backup.store.read().final_snapshot.is_requested_missing


def test_a_requested_snapshot_that_cannot_be_checked_is_not_missing(backup, monkeypatch):
    monkeypatch.setattr(SnapshotBucket, "has", Mock(side_effect=AwsError("S3 is slow")))
    backup.request_restore("unknown")
    final = backup.save_for_restore()
    assert (final.key, final.is_requested_missing) == ("replaced.db", False)


def test_the_failed_snapshot_of_a_cluster_that_is_being_ended_has_no_advice_on_its_quorum(backup, monkeypatch):
    monkeypatch.setattr(backup.etcd, "read", lambda endpoint: MemberStatus(endpoint=endpoint, reports_no_leader=True))
    with pytest.raises(EtcdError, match=r"no quorum is confirmed \([^)]*\)$"):
        backup.invoke({"take": "replaced", "without_quorum": True})
    with pytest.raises(EtcdError, match="explain QuorumLost"):
        backup.invoke({"take": "manual"})


@pytest.mark.parametrize("crashes_reader", [False, True])
def test_a_wrong_checksum_fails_the_inspection_whatever_the_content(backup, monkeypatch, crashes_reader):
    if crashes_reader:
        monkeypatch.setattr(Inspector, "_inspect_content", Mock(side_effect=IndexError))
    snapshot = backup.add_snapshot("manual.db", snapshot_file(["a"])[:-32] + bytes(32))
    assert "its checksum is wrong" in backup.invoke({"check": snapshot})["problem"]


def test_a_crash_on_an_intact_snapshot_is_no_verdict(backup, monkeypatch):
    monkeypatch.setattr(Inspector, "_inspect_content", Mock(side_effect=IndexError))
    with pytest.raises(IndexError):
        backup.invoke({"check": backup.add_snapshot("manual.db")})


def test_a_verification_that_cannot_read_the_snapshot_is_skipped(backup, monkeypatch):
    monkeypatch.setattr(SnapshotBucket, "download", Mock(side_effect=AwsError("S3 is slow")))
    final = backup.save_for_restore()
    assert (final.key, final.verification_error) == ("replaced.db", "")
    assert "S3 is slow" in final.skipped_checks


@pytest.mark.parametrize("is_corrupt", [False, True])
def test_undoing_a_restore_warns_only_if_the_replaced_cluster_was_unhealthy(backup, is_corrupt):
    backup.etcd.on_snapshot = lambda: backup.clock.sleep(5)
    if is_corrupt:
        backup.corrupt(0, 1)
    final = backup.save_for_restore()

    point = backup.invoke({"list": True, "select": {"key": final.key, "version": final.version}})

    assert any("possibly corrupt" in note for note in point["notes"]) is is_corrupt
    assert (point["complete_until"] < point["time"]) is is_corrupt


def test_corruption_is_not_repaired_if_the_right_data_fails_the_inspection(backup):
    backup.corrupt(0)
    backup.etcd.damaged_disks = set(backup.instances)

    assert "its database is damaged" in backup.request_final_snapshot().error
    assert [stored.key for stored in backup.snapshots] == ["replaced.db"]


def test_a_lost_cluster_gets_the_newest_snapshot_that_is_its_own_and_passes_the_inspection(backup):
    backup.add_snapshot("daily.db")
    usable = backup.add_snapshot("hourly.db")
    backup.add_snapshot("hourly.db", with_damaged_page(snapshot_file(["a"])))
    backup.add_snapshot("hourly.db", owner=OTHER_OWNERS["region"])
    backup.add_snapshot("hourly.db", **{"cluster-id": "abc"})
    backup.lose_all_instances()

    final = backup.request_final_snapshot()

    assert (final.attempt, final.key, final.version) == (ATTEMPT, "hourly.db", usable["version"])


@pytest.mark.parametrize(
    ("unchanged", "counts_from"),
    [(None, 0), ((0, 9000), 9000), ((1, 9000), 0), ((-600, -1), 0)],
    ids=["unknown", "no change since", "a change after it", "a change before it"],
)
def test_a_lost_clusters_snapshot_counts_as_new_if_nothing_has_changed_since(backup, unchanged, counts_from):
    """The times are seconds after the snapshot."""
    backup.add_snapshot("daily.db")
    taken_at = int(backup.clock.now())
    if unchanged:
        backup.store.write_unchanged(taken_at + unchanged[0], taken_at + unchanged[1])
    backup.lose_all_instances()

    assert backup.request_final_snapshot().taken_at == taken_at + counts_from


# CloudFormation


def resource(etcd_version="3.5.30", **more):
    return {"On": ["Update", "Delete"], "etcd_version": etcd_version, **more}


def upgrade(backup):
    return backup.send_request(backup.invoke, "Update", resource("3.5.33"), resource())


def test_an_upgrade_stores_a_snapshot_and_inspects_it(backup):
    response = upgrade(backup)
    assert response["problem"] == ""
    assert response["UpgradeTest"].startswith("skipped: etcd was not started on it")
    assert [stored.key for stored in backup.snapshots] == ["manual.db"]


def test_an_upgrade_is_refused_without_a_snapshot(backup):
    backup.kill(0, 1)
    assert upgrade(backup)["problem"].startswith("No snapshot could be taken before the upgrade")


def test_an_upgrade_is_refused_if_its_snapshot_fails_the_inspection(backup):
    backup.etcd.damaged_disks = set(backup.instances)
    assert "etcd 3.5.33 failed its test on a new snapshot" in upgrade(backup)["problem"]


def test_the_rollback_of_a_downgrade_needs_no_snapshot(backup):
    backup.etcd.version = "3.5.33"
    backup.kill(0, 1)
    assert upgrade(backup)["problem"] == ""


def test_a_stopped_cluster_is_upgraded_without_a_snapshot(backup):
    backup.change_record(state=RecordState.RETIRED)
    response = upgrade(backup)
    assert (response["problem"], response["UpgradeTest"]) == ("", "none")


def test_a_new_image_is_refused_without_a_snapshot_and_its_rollback_is_not(backup):
    old, new = resource(image="ami-1", template="lt-1:1"), resource(image="ami-2", template="lt-2:1")
    backup.kill(0, 1)
    assert "no quorum is confirmed" in backup.send_request(backup.invoke, "Update", new, old)["problem"]
    assert backup.send_request(backup.invoke, "Update", old, new)["problem"] == ""


@pytest.mark.parametrize(
    ("request_type", "settings", "expected"),
    [
        ("Create", {}, {"BackupKeys": 0}),
        ("Update", {}, {}),
        ("Update", {"backup_copy": "copy"}, {"CopyLag": 0}),
        ("Update", {"changes_bucket": "changes"}, {"ChangesStored": 1, "BackupsInDoubt": 0}),
    ],
)
def test_a_deployment_publishes_a_first_value_for_each_new_alarm(backup, request_type, settings, expected):
    backup.configure(**settings)
    backup.send_request(backup.invoke, request_type, resource(On=[]), resource(On=[]))
    assert backup.metrics == expected


def test_a_deployment_that_enables_monitoring_publishes_a_first_value_for_the_restore_test(backup):
    backup.send_request(backup.invoke, "Update", resource(On=[]), resource(On=[], monitoring="false"))
    assert backup.metrics == {"BackupKeys": 0}

"""While Parameter Store is unreachable, a warm function keeps backing up a running cluster, and nothing else."""

from dataclasses import replace
from unittest.mock import Mock

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.api import backup_operations as operations
from etcd_aws_cluster.backup import function, last_record, schedule
from etcd_aws_cluster.core.errors import AwsError, RecordError
from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.stored.record import RecordState
from tests.support.lambda_harness import LambdaHarness, put_events, snapshot_file

pytestmark = pytest.mark.filterwarnings("ignore:No application metrics to publish")

CHANGES = operations.StoreChanges(has_nat=False)
HOURLY = operations.TakeSnapshotIfDue(is_quick=False)
QUICK = operations.TakeSnapshotIfDue(is_quick=True)
FIXED_INTERVAL = operations.TakeScheduledSnapshot()
OWNER = "111122223333/eu-west-1/orders"
ATTEMPT = 1_700_000_000


class WarmFunction(LambdaHarness):
    """The backup function of a cluster with continuous backup. It has taken a snapshot, and so has read the record."""

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        monkeypatch.setattr("etcd_aws_cluster.backup.continuous.capture.watch", self._watch)
        self.configure(backup_bucket="snapshots", changes_bucket="changes", etcd_version="3.5.30")
        self.write()
        self.invoke(CHANGES)

    def invoke(self, operation):
        return function.handle(operation.event(), self.context)

    def write(self):
        """Let a minute pass, and write a key. The keys sort in the order of their revisions."""
        self.clock.sleep(60)
        assert self.etcd.write(f"key-{len(self.cluster.data):04}")

    def lose_parameter_store(self):
        error = ClientError({"Error": {"Code": "ServiceUnavailable", "Message": "try later"}}, "Call")
        for call in ("get_parameters", "put_parameter"):
            self._monkeypatch.setattr(self.store.ssm, call, Mock(side_effect=error))

    def add_snapshot(self, key, cluster_id=None):
        """Store a snapshot, as another process of the function does."""
        metadata = {"owner": OWNER, "cluster-id": f"{cluster_id or self.cluster.cluster_id:x}", "revision": "2"}
        self.s3.add("snapshots", key, snapshot_file(["key-0000"]), metadata)

    def count_objects(self):
        return sum(len(objects) for objects in self.s3.objects.values())

    def error_of(self, operation):
        """Invoke the function, and return its error. A quick run only logs its error, and returns None."""
        try:
            response = self.invoke(operation)
        except AwsError as error:
            return str(error)
        return response and response["error"]

    def _watch(self, _etcd, _endpoint, request):
        events = put_events(sorted(self.cluster.data))
        new_events = [event for event in events if int(event["kv"]["mod_revision"]) >= int(request["start_revision"])]
        yield {"header": {"cluster_id": self.cluster.cluster_id}, "events": new_events}


@pytest.fixture
def backup(monkeypatch, tmp_path):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr(schedule, "BACKOFF", schedule.Backoff())
    function._connect.cache_clear()
    yield WarmFunction(monkeypatch)
    function._connect.cache_clear()


# A running cluster


def test_an_hour_without_parameter_store_leaves_no_gap_in_the_continuous_backup(backup, monkeypatch):
    get_parameters = backup.store.ssm.get_parameters
    backup.lose_parameter_store()

    for _ in range(60):
        backup.write()
        assert backup.invoke(CHANGES) == {"stored": 1}

    monkeypatch.setattr(backup.store.ssm, "get_parameters", get_parameters)
    point = backup.invoke(operations.SelectRestorePoint({}))
    assert (point["revision"], point["pieces"]) == (1 + len(backup.cluster.data), 60)
    assert len(backup.s3.objects["snapshots"]) == 1, "a gap would have caused another snapshot"


@pytest.mark.parametrize("operation", [QUICK, HOURLY, FIXED_INTERVAL], ids=str)
def test_scheduled_snapshots_are_taken(backup, operation):
    backup.lose_parameter_store()
    backup.write()
    backup.clock.sleep(3600)

    assert backup.invoke(operation)["key"] == "hourly.db"


def test_an_unchanged_cluster_counts_as_backed_up_although_that_cannot_be_recorded(backup):
    backup.lose_parameter_store()

    assert backup.invoke(HOURLY) == {"bytes": len(backup.s3.objects["snapshots"][0].content)}


def test_a_snapshot_without_an_owner_in_the_bucket_needs_no_parameter_store(backup):
    backup.s3.add("snapshots", "hourly.db", snapshot_file([]), {})
    backup.lose_parameter_store()
    backup.write()

    assert backup.invoke(CHANGES) == {"stored": 1}


def test_a_dead_member_does_not_stop_the_backup(backup):
    backup.lose_parameter_store()
    backup.kill(2)
    backup.write()

    assert backup.invoke(CHANGES) == {"stored": 1}


def test_the_final_snapshot_of_an_earlier_stop_does_not_stop_the_backup(backup):
    backup.add_snapshot("last.db", cluster_id=7)
    backup.clock.sleep(120)
    backup.invoke(CHANGES)
    backup.lose_parameter_store()
    backup.write()

    assert backup.invoke(CHANGES) == {"stored": 1}


# A cluster that may have ended since the record was read


def fence(backup):
    backup.etcd.alarms.add(write_fence(ATTEMPT))


def fence_that_the_members_have_not_applied_yet(backup):
    read = backup.etcd.read
    caught_up = set()

    def read_behind(endpoint):
        status = read(endpoint) if endpoint in caught_up else replace(read(endpoint), alarms=frozenset())
        caught_up.add(endpoint)  # by the linearizable read
        return status

    fence(backup)
    backup.etcd.read = read_behind


def another_cluster_at_the_same_addresses(backup):
    peer_urls = {member.name: member.peer_urls[0] for member in backup.cluster.members.values()}
    backup.kill(0, 1, 2)
    for instance in backup.instances:
        backup.etcd.wipe(instance)
    backup.etcd.form(peer_urls, token="next")


SIGNS_OF_AN_END = {
    "fence": (fence, "writes are blocked"),
    "late fence": (fence_that_the_members_have_not_applied_yet, "writes are blocked"),
    "no quorum": (lambda backup: backup.kill(0, 1), "no quorum"),
    "corruption": (lambda backup: backup.corrupt(0), "different data"),
    "reused addresses": (another_cluster_at_the_same_addresses, "another cluster responds"),
    "one reused address": (lambda backup: backup.replace_etcd({0: "other"}), "another cluster responds"),
    "restore without a fence": (lambda backup: backup.add_snapshot("replaced.db"), "replaced.db has been stored"),
    "final snapshot": (lambda backup: backup.add_snapshot("last.db"), "last.db has been stored"),
    "successor": (lambda backup: backup.add_snapshot("hourly.db", cluster_id=7), "hourly.db is from another cluster"),
}


@pytest.mark.parametrize("operation", [CHANGES, QUICK, HOURLY, FIXED_INTERVAL], ids=str)
@pytest.mark.parametrize("sign", SIGNS_OF_AN_END)
def test_nothing_is_stored_of_a_cluster_that_may_have_ended(backup, sign, operation):
    cause, reason = SIGNS_OF_AN_END[sign]
    backup.write()
    cause(backup)
    backup.lose_parameter_store()
    backup.clock.sleep(3600)
    objects_before = backup.count_objects()

    error = backup.error_of(operation)

    assert backup.count_objects() == objects_before
    if operation != QUICK:
        assert "ServiceUnavailable" in error
        assert reason in error


@pytest.mark.parametrize("fields", [{"state": RecordState.RETIRED}, {"snapshot_attempt": ATTEMPT}], ids=str)
def test_a_record_is_not_used_once_a_later_one_has_shown_that_the_cluster_is_ending(backup, fields):
    backup.change_record(**fields)
    backup.invoke(CHANGES)
    backup.lose_parameter_store()
    backup.write()

    assert backup.invoke(CHANGES)["stored"] == 0


def test_a_record_is_not_used_once_a_later_one_was_invalid(backup):
    backup.store.parameters["record"] = "not JSON"
    with pytest.raises(RecordError):
        backup.invoke(FIXED_INTERVAL)
    backup.lose_parameter_store()
    backup.write()

    assert backup.invoke(CHANGES)["stored"] == 0


def test_a_cold_function_reports_the_failed_read(backup):
    last_record.LAST_RECORD.forget()
    backup.lose_parameter_store()

    assert "GetParameters" in backup.error_of(CHANGES)


# Operations that always need the current record


def test_a_final_snapshot_never_uses_an_old_record_and_ends_its_use(backup):
    backup.lose_parameter_store()
    backup.write()
    objects_before = backup.count_objects()

    assert "GetParameters" in backup.error_of(operations.TakeFinalSnapshot())
    assert "GetParameters" in backup.error_of(CHANGES)

    assert backup.count_objects() == objects_before
    assert not backup.etcd.alarms


@pytest.mark.parametrize("kind", ["manual", "replaced"])
def test_a_requested_snapshot_never_uses_an_old_record(backup, kind):
    backup.lose_parameter_store()

    assert "GetParameters" in backup.error_of(operations.TakeSnapshot(kind))

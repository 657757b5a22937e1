"""Continuous backup with real etcd and the lab's S3: what is stored, restored and verified."""

from __future__ import annotations

import itertools
import math
import random
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.backup.continuous import capture, limits
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.continuous.verify import verify
from etcd_aws_cluster.buckets.changes import VERIFICATION
from etcd_aws_cluster.core.errors import EtcdError, SnapshotError
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId
from etcd_aws_cluster.etcd.watch import watch
from lab import Lab
from tests.contract.backed_up import ALL, Cluster, backed_up, text
from tests.support.real_etcd import V3, eventually

pytestmark = pytest.mark.real_etcd
each_etcd = pytest.mark.parametrize("cluster", V3, indirect=True)


@pytest.fixture
def cluster(request: pytest.FixtureRequest, lab: Lab, tmp_path: Path) -> Iterator[Cluster]:
    with backed_up(getattr(request, "param", V3[-1]), lab, tmp_path) as cluster:
        yield cluster


def failures(cluster: Cluster) -> list[str]:
    return [each["reason"] for each in cluster.changes.read_state(VERIFICATION)["doubts"]]


@each_etcd
def test_each_key_is_restored_with_its_value_revisions_version_and_lease(cluster: Cluster) -> None:
    dice, leases = random.Random(1), [7, -7, 2**62]  # noqa: S311 - no secret
    cluster.call("/lease/grant", ID="7", TTL=700)
    cluster.change_at_random(dice, leases[:1])
    cluster.call("/kv/compaction", revision="20")
    cluster.begin()
    for lease in leases[1:]:
        cluster.call("/lease/grant", ID=str(lease), TTL=900)
    for _ in range(3):
        cluster.change_at_random(dice, leases)
        assert cluster.capture()
    point, before = cluster.latest(), cluster.data()
    cluster.snapshot()
    assert len(point.chain) == 3
    assert verify(cluster.backups, cluster.changes) == {"proven": 1, "doubts": 0}

    cluster.restore(point)

    assert cluster.data() == before
    assert [cluster.call("/lease/timetolive", ID=str(each))["grantedTTL"] for each in leases] == ["700", "900", "900"]
    assert cluster.put(b"next") == point.revision + 1
    # etcd can change each page of the file.
    cluster.call("/lease/revoke", ID="-7")
    assert len(cluster.data()) == 1 + sum(each.get("lease") != "-7" for each in before)
    cluster.call("/kv/deleterange", **ALL)
    cluster.call("/kv/compaction", revision=str(cluster.put(b"last")), physical=True)
    assert len(cluster.data()) == 1


@each_etcd
@pytest.mark.parametrize("asks_for_fragments", [True, False])
def test_a_revision_that_comes_in_fragments_is_stored_whole(cluster, asks_for_fragments, monkeypatch):
    monkeypatch.setattr(limits.Written, "needs_fragments", asks_for_fragments)
    for number in range(6):
        cluster.put(b"%d" % number * 1_000_000)
    cluster.begin()
    cluster.call("/kv/deleterange", **ALL)
    assert cluster.capture()

    cluster.restore(cluster.latest())

    assert cluster.data() == []


def watched_events(cluster, *, fragment):
    last = cluster.client.read(cluster.endpoint).revision
    events = []
    with closing(watch(cluster.client, cluster.endpoint, ALL | {"start_revision": "2", "fragment": fragment})) as told:
        while not events or int(events[-1]["kv"]["mod_revision"]) < last:
            events += next(told).get("events", ())
    return events


@each_etcd
def test_a_watch_without_fragments_has_the_same_events_as_the_gateway(cluster, monkeypatch):
    leases = [7, -7, 2**63 - 1]
    for lease in leases:
        cluster.call("/lease/grant", ID=str(lease), TTL=900)
    cluster.change_at_random(random.Random(0), leases)  # noqa: S311 - no secret
    cluster.put(b"last", b"")
    expected = watched_events(cluster, fragment=True)
    for step in ("user/add", "role/add", "user/grant", "enable"):
        cluster.call(f"/auth/{step}", name="root", user="root", password="secret", role="root")

    monkeypatch.setattr(cluster.client, "stream", Mock(side_effect=AssertionError("the gateway was used")))
    assert watched_events(cluster, fragment=False) == expected


def test_a_message_that_is_too_large_for_the_function_is_read_again_in_fragments(cluster, monkeypatch):
    for _ in range(3):
        cluster.put(b"key", bytes(1000))
    monkeypatch.setattr("etcd_aws_cluster.etcd.watch._MAX_MESSAGE_BYTES", 500)
    assert watched_events(cluster, fragment=False) == watched_events(cluster, fragment=True)


def test_a_watch_that_breaks_after_some_events_is_an_error_and_repeats_none(cluster, monkeypatch):
    cluster.put(b"key")
    grpc_stream = cluster.client.grpc_stream

    def broken(*arguments, **options):
        with closing(grpc_stream(*arguments, **options)) as messages:
            yield from itertools.islice(messages, 2)  # the watch's creation, and the event
        raise EtcdError("connection reset")

    monkeypatch.setattr(cluster.client, "grpc_stream", broken)
    responses = watch(cluster.client, cluster.endpoint, ALL | {"start_revision": "2", "fragment": False})
    assert [len(next(responses)["events"]) for _ in range(2)] == [0, 1]
    with pytest.raises(EtcdError, match="connection reset"):
        next(responses)


@each_etcd
def test_fragments_are_requested_only_if_the_writes_since_the_last_run_were_large(cluster, monkeypatch):
    def asks_for_fragments():
        assert cluster.capture()
        return watches.call_args.args[2]["fragment"]

    monkeypatch.setattr(capture, "watch", watches := Mock(wraps=capture.watch))
    cluster.put(b"old")
    cluster.begin()
    cluster.put(b"config", bytes(10_000))
    cluster.call("/kv/deleterange", **ALL)
    assert not asks_for_fragments(), "one large value must not make a mass deletion expensive"

    monkeypatch.setattr(limits, "_SMALL_TOTAL_BYTES", -1)
    cluster.put(b"large", bytes(300_000))
    assert asks_for_fragments()

    cluster.call("/kv/txn", success=[{"request_put": {"key": text(b"%d" % number)}} for number in range(20)])
    assert not asks_for_fragments()
    cluster.call("/kv/deleterange", **ALL)
    assert not asks_for_fragments()

    state = cluster.changes.read_state("written")
    del state["writes"]  # as 0.4.0 has stored it
    cluster.changes.write_state("written", state)
    cluster.put(b"small")
    assert asks_for_fragments()


@pytest.mark.parametrize("cluster", V3[1:], indirect=True)
def test_users_and_passwords_are_restored_and_an_old_alarm_is_not(cluster: Cluster) -> None:
    cluster.begin()
    for name in ("root", "bob"):
        cluster.call("/auth/user/add", name=name, password="secret")
    cluster.call("/auth/user/grant", user="root", role="root")
    cluster.call("/auth/enable")
    full = EtcdAlarm(MemberId(1), "NOSPACE")
    cluster.client.arm_alarm(cluster.endpoint, full)
    assert not cluster.capture(), "users are in no watch, so this takes a snapshot"
    cluster.client.disarm_alarm(cluster.endpoint, full)
    cluster.put(b"after the snapshot")
    assert cluster.capture()

    cluster.restore(cluster.latest())

    cluster.put(b"after the restore")
    assert len(cluster.data()) == 2
    assert cluster.call("/auth/authenticate", name="bob", password="secret")["token"]
    with pytest.raises(EtcdError, match="authentication failed"):
        cluster.call("/auth/authenticate", name="bob", password="wrong")


def test_a_lock_has_the_same_holder_and_its_earlier_holder_has_no_lease(cluster: Cluster) -> None:
    for lease in (1, 2, 3):
        cluster.call("/lease/grant", ID=str(lease), TTL=900)
    cluster.call("/lock/lock", name=text(b"lock"), lease="1")
    cluster.begin()
    for lease in (3, 2):  # as etcd's clients queue up
        cluster.put(b"lock/%d" % lease, b"", lease)
    cluster.call("/lease/revoke", ID="1")
    assert cluster.capture()

    cluster.restore(cluster.latest())

    assert cluster.call("/lock/lock", name=text(b"lock"), lease="3")["key"] == text(b"lock/3")
    waiting, holding = cluster.data()
    assert int(holding["create_revision"]) < int(waiting["create_revision"])
    assert cluster.call("/lease/timetolive", ID="1")["TTL"] == "-1"


def test_a_key_whose_lease_has_expired_is_restored_and_expires_again(cluster: Cluster) -> None:
    cluster.begin()
    cluster.call("/lease/grant", ID="1", TTL=900)
    revision = cluster.put(b"leader", lease=1)
    cluster.call("/lease/revoke", ID="1")
    assert cluster.capture()

    cluster.restore(cluster.points.of_revision(revision))

    assert [each["lease"] for each in cluster.data(revision)] == ["1"]
    eventually(lambda: cluster.data() == [])


def test_any_revision_is_restored_also_of_a_cluster_that_was_restored_before(cluster: Cluster) -> None:
    cluster.begin()
    cluster.restore(cluster.latest(), "--bump-revision=1797488151007054", "--mark-compacted")
    cluster.begin()
    revisions = [cluster.put(b"key", value) for value in (b"old", b"right", b"wrong")]
    assert cluster.capture()
    cluster.snapshot()
    assert verify(cluster.backups, cluster.changes) == {"proven": 1, "doubts": 0}
    with pytest.raises(SnapshotError, match=f"no backup has revision {revisions[2] + 1}: .* to {revisions[2]}"):
        cluster.points.of_revision(revisions[2] + 1)
    first = cluster.points.of_revision(revisions[0])
    assert cluster.points.store(first) == cluster.points.store(first), "a repeated command does not wait again"

    cluster.restore(cluster.points.of_revision(revisions[1]))

    assert [each["value"] for each in cluster.data()] == [text(b"right")]


def test_a_write_is_stored_although_the_status_of_a_follower_does_not_have_it_yet(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    behind = cluster.client.read(cluster.endpoint)
    monkeypatch.setattr(cluster.client, "read", lambda _endpoint: behind)
    cluster.put(b"before the snapshot")
    cluster.begin()
    revision = cluster.put(b"after it")

    assert cluster.capture()
    assert cluster.latest().revision == revision


def test_changes_that_two_runs_have_stored_count_once(cluster: Cluster) -> None:
    cluster.begin()
    cluster.put(b"key")
    assert cluster.capture()
    first = {"Bucket": cluster.bucket, "Key": cluster.latest().chain[0].key}
    content = cluster.s3.get_object(**first)["Body"].read()
    cluster.s3.delete_object(**first)
    cluster.put(b"another")
    assert cluster.capture()
    cluster.s3.put_object(**first, Body=content)
    assert [(each.after, each.until) for each in cluster.latest().chain] == [(1, 2), (1, 3)]

    cluster.snapshot()

    assert verify(cluster.backups, cluster.changes) == {"proven": 1, "doubts": 0}


@pytest.mark.parametrize("cause", ["compacted", "too many", "too slow"])
def test_changes_that_cannot_be_read_are_replaced_by_a_snapshot(
    cluster: Cluster, cause: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.begin()
    revision = [cluster.put(b"key") for _ in range(3)][-1]
    with monkeypatch.context() as patch:
        if cause == "compacted":
            cluster.call("/kv/compaction", revision=str(revision))
        else:
            patch.setattr(capture, *(("MAX_REVISIONS", 2) if cause == "too many" else ("READ_TIMEOUT_S", -math.inf)))
        assert not cluster.capture()
    assert cluster.latest().base.revision == revision

    cluster.put(b"key")
    assert cluster.capture()
    assert cluster.latest().revision == revision + 1
    assert verify(cluster.backups, cluster.changes) == {"proven": 0, "doubts": 0}


@pytest.mark.parametrize(("quick_s", "segments"), [(math.inf, 1), (-math.inf, 0)], ids=["at once", "after a long time"])
def test_a_watch_that_fails_is_repeated_only_if_that_was_cheap(
    cluster: Cluster, quick_s: float, segments: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.begin()
    revision = cluster.put(b"key")
    with monkeypatch.context() as patch, suppress(EtcdError):
        patch.setattr(capture, "QUICK_FAILURE_S", quick_s)
        patch.setattr(capture, "watch", Mock(side_effect=EtcdError("no answer")))
        cluster.capture()

    assert cluster.capture()
    assert (cluster.latest().revision, len(cluster.latest().chain)) == (revision, segments)


def test_extra_snapshots_end_when_they_become_expensive_and_keys_are_still_stored(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(capture, "interval_s", lambda _dollars: 3600)
    cluster.begin()
    for number in range(10):
        cluster.call("/auth/role/add", name=f"role{number}")
        revision = cluster.put(b"key")
        assert not cluster.capture()

    assert len(cluster.backups.list()) == 7
    told = cluster.points.describe(cluster.latest())
    assert told["revision"] == revision
    assert told["notes"][-1].startswith("Users and roles are restored as")


def test_nothing_is_stored_while_nothing_changes_and_verification_waits_for_the_last_changes(cluster: Cluster) -> None:
    cluster.begin()
    assert cluster.capture()
    assert cluster.s3.list_objects_v2(Bucket=cluster.bucket, Prefix="changes/")["KeyCount"] == 1
    cluster.put(b"key")
    cluster.snapshot()
    assert verify(cluster.backups, cluster.changes) == {"proven": 0, "doubts": 0}
    assert cluster.capture()
    assert [verify(cluster.backups, cluster.changes)["proven"] for _ in range(2)] == [1, 0]


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        (
            b64encode(b"right"),
            b64encode(b"wrong"),
            (
                "the snapshot does not equal the previous snapshot plus the stored changes. Keys that differ: 1. "
                "The newest of these keys was written in revision 2"
            ),
        ),
        (b'"mod_revision":"2"', b'"mod_revision":"1"', "from revision 1 to 3"),
        (b"}]}", b"", "is damaged"),
    ],
    ids=["another value", "a revision is missing", "cut off"],
)
def test_verification_names_wrong_changes(cluster: Cluster, old: bytes, new: bytes, reason: str) -> None:
    cluster.begin()
    cluster.put(b"key", b"right")
    cluster.put(b"another")
    assert cluster.capture()
    point = cluster.latest()
    cluster.replace_in(point.chain[0], old, new)
    cluster.snapshot()

    assert verify(cluster.backups, cluster.changes) == {"proven": 0, "doubts": 1}

    assert reason in failures(cluster)[0]
    assert point.chain[0].key in cluster.points.suspects(point)


def test_a_deleted_object_ends_the_chain_and_is_noticed(cluster: Cluster) -> None:
    cluster.begin()
    for _ in range(3):
        cluster.put(b"key")
        assert cluster.capture()
    cluster.s3.delete_object(Bucket=cluster.bucket, Key=cluster.latest().chain[1].key)
    assert (cluster.latest().revision, cluster.latest().has_gap) == (2, True)

    assert not cluster.capture()

    assert (cluster.latest().revision, cluster.latest().has_gap) == (4, False)
    assert verify(cluster.backups, cluster.changes)["doubts"] == 1
    assert failures(cluster)[0] == "the changes from revision 3 to 3 are missing"


def test_a_failed_verification_is_remembered_until_the_difference_is_gone(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The snapshot may be the wrong side. Then each later one has the same wrong value, and agrees with it."""

    def write_and_verify(key: bytes) -> int:
        cluster.put(key)
        assert cluster.capture()
        cluster.next_second()
        cluster.snapshot()
        return verify(cluster.backups, cluster.changes)["doubts"]

    cluster.begin()
    cluster.put(b"key", b"right")
    assert cluster.capture()
    cluster.replace_in(cluster.latest().chain[0], b64encode(b"right"), b64encode(b"wrong"))
    assert write_and_verify(b"other") == 1
    monkeypatch.setattr("etcd_aws_cluster.backup.continuous.verify._ALARM_S", -60)

    assert write_and_verify(b"other") == 1
    later = cluster.latest()
    assert cluster.points.suspects(later) == [later.base.name]
    assert "proven_until" not in cluster.changes.read_state(VERIFICATION)

    assert write_and_verify(b"key") == 0
    assert not cluster.points.suspects(cluster.latest())
    assert cluster.points.suspects(later)


@each_etcd
def test_a_deletion_is_not_lost_if_etcd_compacts_at_its_revision(cluster: Cluster) -> None:
    cluster.put(b"deleted")
    cluster.begin()
    kept = {"request_put": {"key": text(b"kept")}}
    done = cluster.call("/kv/txn", success=[{"request_delete_range": {"key": text(b"deleted")}}, kept])
    cluster.call("/kv/compaction", revision=done["header"]["revision"], physical=True)
    cluster.capture()

    cluster.restore(cluster.latest())

    assert [each["key"] for each in cluster.data()] == [text(b"kept")]


@pytest.mark.parametrize("key", ["manual.db", "replaced.db"])
def test_a_revision_in_a_snapshots_history_is_restored_without_continuous_backup(cluster: Cluster, key: str) -> None:
    cluster.points = RestorePoints(cluster.backups, None)
    revisions = [cluster.put(b"key", value) for value in (b"dropped", b"old", b"right", b"wrong")]
    cluster.call("/kv/compaction", revision=str(revisions[1]), physical=True)
    cluster.snapshot(key)
    with pytest.raises(SnapshotError, match=f"has revisions {revisions[1]} to {revisions[3]}"):
        cluster.points.of_revision(revisions[0])

    cluster.restore(cluster.points.of_revision(revisions[2]))

    assert [each["value"] for each in cluster.data()] == [text(b"right")]


@pytest.fixture
def watches(monkeypatch):
    """Limits a run to 3 MB, and counts the watches."""
    for module in (capture, limits):
        monkeypatch.setattr(module, "MAX_BYTES", 3_000_000)
    counted = Mock(wraps=capture.watch)
    monkeypatch.setattr(capture, "watch", counted)
    return counted


def write_megabytes(cluster, count):
    for _ in range(count):
        cluster.put(b"large", bytes(1_000_000))
    return cluster.put(b"small")


@each_etcd
def test_too_many_bytes_get_a_snapshot_and_no_watch_even_if_the_database_has_shrunk(cluster, watches):
    write_megabytes(cluster, 12)
    eventually(lambda: cluster.client.read(cluster.endpoint).used_bytes > 12_000_000)
    cluster.begin()
    revision = write_megabytes(cluster, 2)
    assert cluster.capture(), "the size of the database is not the limit"
    assert watches.call_count == 1

    cluster.call("/kv/compaction", revision=str(revision), physical=True)
    last = write_megabytes(cluster, 4)
    eventually(lambda: cluster.client.read(cluster.endpoint).used_bytes > 4_000_000)

    assert not cluster.capture()
    assert watches.call_count == 1
    assert cluster.latest().revision == last


def test_after_a_restart_of_all_members_the_database_is_the_limit(cluster, watches):
    write_megabytes(cluster, 4)
    cluster.begin()
    cluster.hosts.kill(cluster.name)
    cluster.hosts.restart(cluster.name)
    eventually(lambda: cluster.client.read(cluster.endpoint).is_linearizable)
    cluster.put(b"after the restart")
    assert not cluster.capture()
    assert not watches.called


def test_a_watch_during_which_the_member_died_is_not_repeated(cluster, watches):
    def die(*_):
        cluster.hosts.kill(cluster.name)
        raise EtcdError("connection reset")

    cluster.begin()
    last = cluster.put(b"deadly")
    watches.side_effect = die
    with pytest.raises(EtcdError):  # from the snapshot that takes the place of the changes
        cluster.capture()
    cluster.hosts.restart(cluster.name)
    eventually(lambda: cluster.client.read(cluster.endpoint).is_linearizable)

    cluster.capture()

    assert watches.call_count == 1
    assert cluster.latest().revision == last

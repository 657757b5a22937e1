"""Which changes of real etcd the continuous backup stores in the lab's S3."""

import math
from contextlib import suppress
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.backup.continuous import capture, limits
from etcd_aws_cluster.backup.continuous.verify import verify
from etcd_aws_cluster.core.errors import EtcdError
from tests.contract.backed_up import BackedUpMember, each_etcd
from tests.contract.gateway import ALL_KEYS, b64

pytestmark = pytest.mark.real_etcd


@each_etcd
@pytest.mark.parametrize("asks_for_fragments", [True, False])
def test_a_revision_that_comes_in_fragments_is_stored_whole(cluster, asks_for_fragments, monkeypatch):
    monkeypatch.setattr(limits.WriteEstimate, "needs_fragments", asks_for_fragments)
    for number in range(6):
        cluster.put(b"%d" % number * 1_000_000)
    cluster.begin_backup()
    cluster.call("/kv/deleterange", **ALL_KEYS)
    assert cluster.capture()

    cluster.restore(cluster.latest_point())

    assert cluster.data() == []


def test_a_write_is_stored_although_the_status_of_a_follower_does_not_have_it_yet(
    cluster: BackedUpMember, monkeypatch: pytest.MonkeyPatch
) -> None:
    behind = cluster.client.read(cluster.endpoint)
    monkeypatch.setattr(cluster.client, "read", lambda _endpoint: behind)
    cluster.put(b"before the snapshot")
    cluster.begin_backup()
    revision = cluster.put(b"after it")

    assert cluster.capture()
    assert cluster.latest_point().revision == revision


def test_changes_that_two_runs_have_stored_count_once(cluster: BackedUpMember) -> None:
    cluster.begin_backup()
    cluster.put(b"key")
    assert cluster.capture()
    first = {"Bucket": cluster.change_bucket, "Key": cluster.latest_point().chain[0].key}
    content = cluster.s3.get_object(**first)["Body"].read()
    cluster.s3.delete_object(**first)
    cluster.put(b"another")
    assert cluster.capture()
    cluster.s3.put_object(**first, Body=content)
    assert [(each.after, each.until) for each in cluster.latest_point().chain] == [(1, 2), (1, 3)]

    cluster.snapshot()

    assert verify(cluster.backups, cluster.changes) == {"proven": 1, "doubts": 0}


@pytest.mark.parametrize("cause", ["compacted", "too many", "too slow"])
def test_changes_that_cannot_be_read_are_replaced_by_a_snapshot(
    cluster: BackedUpMember, cause: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.begin_backup()
    revision = [cluster.put(b"key") for _ in range(3)][-1]
    with monkeypatch.context() as patch:
        if cause == "compacted":
            cluster.call("/kv/compaction", revision=str(revision))
        else:
            patch.setattr(capture, *(("MAX_REVISIONS", 2) if cause == "too many" else ("READ_TIMEOUT_S", -math.inf)))
        assert not cluster.capture()
    assert cluster.latest_point().base.revision == revision

    cluster.put(b"key")
    assert cluster.capture()
    assert cluster.latest_point().revision == revision + 1
    assert verify(cluster.backups, cluster.changes) == {"proven": 0, "doubts": 0}


@pytest.mark.parametrize(("quick_s", "segments"), [(math.inf, 1), (-math.inf, 0)], ids=["at once", "after a long time"])
def test_a_watch_that_fails_is_repeated_only_if_that_was_cheap(
    cluster: BackedUpMember, quick_s: float, segments: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.begin_backup()
    revision = cluster.put(b"key")
    with monkeypatch.context() as patch, suppress(EtcdError):
        patch.setattr(capture, "QUICK_FAILURE_S", quick_s)
        patch.setattr(capture, "watch", Mock(side_effect=EtcdError("no answer")))
        cluster.capture()

    assert cluster.capture()
    assert (cluster.latest_point().revision, len(cluster.latest_point().chain)) == (revision, segments)


def test_extra_snapshots_end_when_they_become_expensive_and_keys_are_still_stored(
    cluster: BackedUpMember, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(capture, "interval_s", lambda _dollars: 3600)
    cluster.begin_backup()
    for number in range(10):
        cluster.call("/auth/role/add", name=f"role{number}")
        revision = cluster.put(b"key")
        assert not cluster.capture()

    assert len(cluster.backups.list()) == 7
    told = cluster.points.describe(cluster.latest_point())
    assert told["revision"] == revision
    assert told["notes"][-1].startswith("Users and roles are restored as")


@each_etcd
def test_a_deletion_is_not_lost_if_etcd_compacts_at_its_revision(cluster: BackedUpMember) -> None:
    cluster.put(b"deleted")
    cluster.begin_backup()
    kept = {"request_put": {"key": b64(b"kept")}}
    done = cluster.call("/kv/txn", success=[{"request_delete_range": {"key": b64(b"deleted")}}, kept])
    cluster.call("/kv/compaction", revision=done["header"]["revision"], physical=True)
    cluster.capture()

    cluster.restore(cluster.latest_point())

    assert [each["key"] for each in cluster.data()] == [b64(b"kept")]

"""What real etcd has after it has restored a snapshot with the changes that follow it.

Also tests lambda_src/etcd_aws_cluster/buckets/revision_numbers.py.
"""

import random
from dataclasses import replace

import pytest

from etcd_aws_cluster.api.restore import Phase, RestoreProgress
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.continuous.verify import verify
from etcd_aws_cluster.core.errors import EtcdError, SnapshotError
from etcd_aws_cluster.core.facts.model import ClusterId, EtcdAlarm, MemberId
from etcd_aws_cluster.core.stored.stage import adopt
from tests.contract.backed_up import BackedUpMember, each_etcd
from tests.contract.gateway import ALL_KEYS, b64
from tests.support.real_etcd import V3, eventually

pytestmark = pytest.mark.real_etcd


@each_etcd
def test_each_key_is_restored_with_its_value_revisions_version_and_lease(cluster: BackedUpMember) -> None:
    dice, leases = random.Random(1), [7, -7, 2**62]  # noqa: S311 - no secret
    cluster.call("/lease/grant", ID="7", TTL=700)
    cluster.change_at_random(dice, leases[:1])
    cluster.call("/kv/compaction", revision="20")
    cluster.begin_backup()
    for lease in leases[1:]:
        cluster.call("/lease/grant", ID=str(lease), TTL=900)
    for _ in range(3):
        cluster.change_at_random(dice, leases)
        assert cluster.capture()
    point, before = cluster.latest_point(), cluster.data()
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
    cluster.call("/kv/deleterange", **ALL_KEYS)
    cluster.call("/kv/compaction", revision=str(cluster.put(b"last")), physical=True)
    assert len(cluster.data()) == 1


@pytest.mark.parametrize("cluster", V3[1:], indirect=True)
def test_users_and_passwords_are_restored_and_an_old_alarm_is_not(cluster: BackedUpMember) -> None:
    cluster.begin_backup()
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

    cluster.restore(cluster.latest_point())

    cluster.put(b"after the restore")
    assert len(cluster.data()) == 2
    assert cluster.call("/auth/authenticate", name="bob", password="secret")["token"]
    with pytest.raises(EtcdError, match="authentication failed"):
        cluster.call("/auth/authenticate", name="bob", password="wrong")


def test_a_lock_has_the_same_holder_and_its_earlier_holder_has_no_lease(cluster: BackedUpMember) -> None:
    for lease in (1, 2, 3):
        cluster.call("/lease/grant", ID=str(lease), TTL=900)
    cluster.call("/lock/lock", name=b64(b"lock"), lease="1")
    cluster.begin_backup()
    for lease in (3, 2):  # as etcd's clients queue up
        cluster.put(b"lock/%d" % lease, b"", lease)
    cluster.call("/lease/revoke", ID="1")
    assert cluster.capture()

    cluster.restore(cluster.latest_point())

    assert cluster.call("/lock/lock", name=b64(b"lock"), lease="3")["key"] == b64(b"lock/3")
    waiting, holding = cluster.data()
    assert int(holding["create_revision"]) < int(waiting["create_revision"])
    assert cluster.call("/lease/timetolive", ID="1")["TTL"] == "-1"


def test_a_key_whose_lease_has_expired_is_restored_and_expires_again(cluster: BackedUpMember) -> None:
    cluster.begin_backup()
    cluster.call("/lease/grant", ID="1", TTL=900)
    revision = cluster.put(b"leader", lease=1)
    cluster.call("/lease/revoke", ID="1")
    assert cluster.capture()

    cluster.restore(cluster.points.of_revision(revision))

    assert [each["lease"] for each in cluster.data(revision)] == ["1"]
    eventually(lambda: cluster.data() == [])


def test_any_revision_is_restored_also_of_a_cluster_that_was_restored_before(cluster: BackedUpMember) -> None:
    cluster.begin_backup()
    cluster.restore(cluster.latest_point(), "--bump-revision=1797488151007054", "--mark-compacted")
    cluster.begin_backup()
    revisions = [cluster.put(b"key", value) for value in (b"old", b"right", b"wrong")]
    assert cluster.capture()
    cluster.snapshot()
    assert verify(cluster.backups, cluster.changes) == {"proven": 1, "doubts": 0}
    with pytest.raises(SnapshotError, match=f"no backup has revision {revisions[2] + 1}: .* to {revisions[2]}"):
        cluster.points.of_revision(revisions[2] + 1)
    first = cluster.points.of_revision(revisions[0])
    assert cluster.points.store(first) == cluster.points.store(first), "a repeated command does not wait again"

    cluster.restore(cluster.points.of_revision(revisions[1]))

    assert [each["value"] for each in cluster.data()] == [b64(b"right")]


@pytest.mark.parametrize("key", ["hourly.db", "replaced.db"])
@pytest.mark.parametrize("discarded_writes", [5, 20], ids=["fewer revisions", "more revisions"])
def test_a_revision_selects_no_data_from_before_an_empty_start(
    cluster: BackedUpMember, key: str, discarded_writes: int
) -> None:
    """``restore``, ``backup --out`` and ``restore-keys`` all request this selection."""
    for _ in range(discarded_writes):
        cluster.put(b"key", b"discarded")
    cluster.snapshot(key)
    cluster.wait_for_next_second()
    cluster.start_empty()
    revisions = [cluster.put(b"key", b"right") for _ in range(10)]
    cluster.call("/kv/compaction", revision=str(revisions[3]), physical=True)
    snapshot = cluster.snapshot("hourly.db")

    assert cluster.points.select({"revision": revisions[4]}).base.snapshot["version"] == snapshot["version"]
    with pytest.raises(SnapshotError, match=r"no backup has revision .* by its time or its name"):
        cluster.points.select({"revision": revisions[2]})


def test_a_restore_point_that_failed_verification_says_whether_its_revision_still_selects_it(
    cluster: BackedUpMember, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster.points, "suspects", lambda _point: ["a segment"])
    cluster.snapshot()
    point = cluster.latest_point()
    assert not cluster.points.describe(point)["is_revision_reused"]

    cluster.wait_for_next_second()
    cluster.start_empty()
    cluster.snapshot()
    assert cluster.points.describe(point)["is_revision_reused"]


def test_a_revision_selects_nothing_until_a_cluster_that_may_have_started_empty_has_a_snapshot(
    cluster: BackedUpMember,
) -> None:
    revision = cluster.put(b"key", b"discarded")
    cluster.snapshot()
    record = adopt(ClusterId(1), group_arn="arn", now=0)
    cluster.backups.owner = cluster.backups.owner._replace(record=lambda: record)

    with pytest.raises(SnapshotError, match="has no snapshot yet"):
        cluster.points.select({"revision": revision})

    progress = RestoreProgress(id="1", phase=Phase.DONE, requested_at=0, generation=record.generation)
    record = replace(record, restore_progress=progress)
    assert cluster.points.select({"revision": revision}).revision == revision


@pytest.mark.parametrize("key", ["manual.db", "replaced.db"])
def test_a_revision_in_a_snapshots_history_is_restored_without_continuous_backup(
    cluster: BackedUpMember, key: str
) -> None:
    cluster.points = RestorePoints(cluster.backups, None)
    revisions = [cluster.put(b"key", value) for value in (b"dropped", b"old", b"right", b"wrong")]
    cluster.call("/kv/compaction", revision=str(revisions[1]), physical=True)
    cluster.snapshot(key)
    with pytest.raises(SnapshotError, match=f"has revisions {revisions[1]} to {revisions[3]}"):
        cluster.points.of_revision(revisions[0])

    cluster.restore(cluster.points.of_revision(revisions[2]))

    assert [each["value"] for each in cluster.data()] == [b64(b"right")]

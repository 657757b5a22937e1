"""``history`` and ``restore-keys`` with real etcd and its backups."""

import math
import random
import time
from contextlib import closing
from unittest.mock import Mock

import pytest

from etcd_aws.times import read_selection
from etcd_aws_cluster.api.key_names import KeyPattern
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoint
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import AwsError, EtcdError
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.history import keys, member_history, search, timeline
from etcd_aws_cluster.repair import restore_keys
from etcd_aws_cluster.repair.function import RefusedError, Repair
from tests.contract.backed_up import ALL, backed_up, text
from tests.contract.small_database import PATIENT, Database
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

pytestmark = [pytest.mark.real_etcd, pytest.mark.usefixtures("no_repair_time_limits")]


@pytest.fixture
def cluster(request, lab, tmp_path):
    with backed_up(getattr(request, "param", V3[-1]), lab, tmp_path) as cluster:
        yield cluster


def repair(cluster, *, changes=False):
    return Repair(
        cluster.client, [cluster.endpoint], math.inf, buckets=(cluster.backups, cluster.changes if changes else None)
    )


def delete(cluster, key):
    return int(cluster.call("/kv/deleterange", key=text(key))["header"]["revision"])


def change_at_random(cluster, dice):
    """Change keys below /app/, with other writes between. No key is deleted that was created meanwhile."""
    for number in range(12):
        for _ in range(dice.choice((0, 0, 1, 7))):
            cluster.put(b"/other")
        delete(cluster, b"/app/old%d" % number) if dice.random() < 0.4 else cluster.put(b"/app/%d" % dice.randrange(4))


def rows(found):
    return [{key: value for key, value in each.items() if key not in {"since", "until"}} for each in found["changes"]]


@pytest.mark.parametrize("seed", range(3))
def test_older_changes_are_found_without_a_watch_from_their_revision(cluster, seed, monkeypatch):
    for number in range(12):
        cluster.put(b"/app/old%d" % number)
    change_at_random(cluster, random.Random(seed))  # noqa: S311 - no secret
    watched = repair(cluster).changes("/app/", 100)
    monkeypatch.setattr(member_history, "WATCHED_REVISIONS_OF_SMALL_DATABASE", 5)
    monkeypatch.setattr(member_history, "_STRIDE", 6)
    monkeypatch.setattr(keys, "watch", watch := Mock(wraps=keys.watch))

    listed = repair(cluster).changes("/app/", 100)

    assert rows(listed) == rows(watched)
    assert rows(repair(cluster).changes("/app/", 3)) == rows(watched)[:3]
    assert min(int(each.args[2]["start_revision"]) for each in watch.mock_calls) > watched["changes"][0]["last"] - 5
    assert (watched["notes"], "only for a short time" in listed["notes"][0]) == ([], True)


def pages(cluster, prefix, lines=100, **options):
    """Search as an operator would, who always continues with the --at that the last search has printed."""
    found = [repair(cluster, **options).changes(prefix, lines)]
    while at := found[-1]["continue_at"]:
        assert len(found) < 100
        found.append(repair(cluster, **options).changes(prefix, lines, read_selection(at, time.time())))
    return found


def summary(*found):
    kinds = ("deleted", "overwritten", "created")
    changes = [row for page in found for row in page["changes"]]
    return [(*(kind for kind in kinds if row[kind]), *row["examples"]) for row in changes]


def test_a_search_that_takes_too_long_shows_what_it_has_found_and_can_be_continued(cluster, monkeypatch):
    revisions = [cluster.put(b"/app/key") for _ in range(10)]
    monkeypatch.setattr(member_history, "WATCHED_REVISIONS_OF_SMALL_DATABASE", 2)
    monkeypatch.setattr(search, "LISTING_S", -1)
    found = pages(cluster, "/app/")
    assert [each["last"] for each in found[0]["changes"]] == revisions[:-4:-1]
    assert f"The search ended at revision {revisions[-4]}" in found[0]["notes"][-1]
    assert [each["last"] for page in found for each in page["changes"]] == revisions[::-1]


@pytest.mark.parametrize("small_writes_afterwards", [0, 40])
def test_a_search_for_a_small_key_does_not_make_the_member_load_many_large_values(
    cluster, small_writes_afterwards, monkeypatch
):
    cluster.put(b"/app/key")
    for _ in range(200):
        last_large = cluster.put(b"/large", bytes(10_000))
    for _ in range(small_writes_afterwards):
        cluster.put(b"/small")
    monkeypatch.setattr(member_history, "MAX_WATCHED_BYTES", 400_000)
    monkeypatch.setattr(keys, "watch", watch := Mock(wraps=keys.watch))

    assert summary(repair(cluster).changes("/app/", 20)) == [("created", "/app/key")]

    assert min(int(each.args[2]["start_revision"]) for each in watch.mock_calls) > last_large - 40
    assert not any(each.args[2]["fragment"] for each in watch.mock_calls)


def test_a_listing_has_small_pages_if_its_values_may_be_large(cluster, monkeypatch):
    for start in range(0, 500, 100):
        cluster.call("/kv/txn", success=[{"request_put": {"key": text(b"/%d" % (start + n))}} for n in range(100)])
    monkeypatch.setattr(cluster.client, "call", call := Mock(wraps=cluster.client.call))
    for database_bytes, requests in ((10**6, 2), (10**9, 5)):
        call.reset_mock()
        assert len(keys.Keys(cluster.client, cluster.endpoint, database_bytes).list(KeyPattern(b"/"), 0)) == 500
        assert call.call_count == requests


def test_a_compaction_during_the_search_does_not_end_it(cluster, monkeypatch):
    cluster.put(b"/app/key")
    cluster.snapshot()
    last = cluster.put(b"/other")
    events = keys.Keys.events

    def compact_first(*arguments):
        monkeypatch.setattr(keys.Keys, "events", events)
        cluster.call("/kv/compaction", revision=str(last))
        return events(*arguments)

    monkeypatch.setattr(keys.Keys, "events", compact_first)
    assert summary(repair(cluster).changes("/app/", 20)) == [("created", "/app/key")]


@pytest.mark.parametrize("cluster", V3, indirect=True)
def test_a_full_database_is_searched(cluster):
    cluster.put(b"/app/key")
    delete(cluster, b"/app/key")
    cluster.call("/maintenance/alarm", action="ACTIVATE", memberID="1", alarm="NOSPACE")
    assert summary(repair(cluster).changes("/app/", 20)) == [("deleted", "/app/key"), ("created", "/app/key")]


def test_a_corrupt_cluster_is_not_searched(cluster):
    cluster.call("/maintenance/alarm", action="ACTIVATE", memberID="1", alarm="CORRUPT")
    with pytest.raises(RefusedError, match="different data"):
        repair(cluster).changes("/app/", 20)


def test_the_newest_revision_is_read_whole_if_it_comes_in_fragments(cluster, monkeypatch):
    for number in range(5):
        cluster.put(b"/app/%d" % number)
    cluster.call("/kv/deleterange", **ALL)
    monkeypatch.setattr("etcd_aws_cluster.etcd.watch_messages._FRAGMENT_BYTES", 1)
    assert repair(cluster).changes("/app/", 20)["changes"][0]["deleted"] == 5


def restart(cluster, generation, point=None):
    """Form the next cluster as a start or a restore does: from a snapshot, with a higher revision."""
    final = cluster.backups.info(cluster.snapshot("replaced.db" if point else "last.db"))
    point = point or RestorePoint(final, (), final.revision)
    cluster.next_second()
    cluster.restore(point, f"--bump-revision={generation * 10**12}", "--mark-compacted")
    cluster.next_second()


@pytest.mark.parametrize("changes", [True, False], ids=["continuous backup", "only snapshots"])
def test_the_search_crosses_stops_and_restores(cluster, changes, monkeypatch):
    cluster.begin()
    for key in (b"/app/a", b"/app/b"):
        cluster.put(key)
        cluster.capture()
    mistake = delete(cluster, b"/app/a")  # only the final snapshot has it
    restart(cluster, 1)
    cluster.put(b"/app/b")  # before the first backup of this cluster
    cluster.begin()
    before_c = cluster.latest()
    cluster.put(b"/app/c")
    cluster.capture()
    restart(cluster, 2, before_c)
    cluster.put(b"/app/b")
    expected = [
        ("overwritten", "/app/b"),
        ("deleted", "/app/c"),  # by the restore
        ("created", "/app/c"),
        ("overwritten", "/app/b"),
        ("deleted", "/app/a"),
        ("created", "/app/a", "/app/b"),
    ]

    (found,) = pages(cluster, "/app/", changes=changes)
    assert summary(found) == expected
    assert (found["changes"][4]["first"], found["searched_after"], found["is_discarded"]) == (mistake, 1, False)
    assert ["restored or started" in note for note in found["notes"]] == [True]
    assert found["changes"][4]["since"] <= found["changes"][4]["until"] <= found["changes"][3]["until"]
    for row, key in ((1, b"/app/c"), (4, b"/app/a")):
        snapshot = cluster.points.store(cluster.points.of_revision(found["changes"][row]["first"] - 1))
        assert repair(cluster).lost(prefix=key.decode(), before=0, snapshot=snapshot)["writes"]["count"] == 1

    stopped_at = next(each["time"] for each in cluster.backups.list() if each["key"] == "last.db")
    assert (
        summary(repair(cluster, changes=changes).changes("/app/", 20, read_selection(stopped_at, time.time())))
        == expected[4:]
    )
    assert summary(*pages(cluster, "/app/", lines=1, changes=changes)) == expected
    monkeypatch.setattr(search, "SEARCH_S", -1)
    assert summary(*pages(cluster, "/app/", changes=changes))[:5] == expected[:5]


def test_a_deletion_that_is_in_no_history_is_found_by_comparing_snapshots(cluster):
    cluster.put(b"/app/deleted")
    last_with_key = cluster.put(b"/app/kept")
    cluster.snapshot()
    cluster.put(b"/other")
    delete(cluster, b"/app/deleted")
    cluster.put(b"/app/kept")
    cluster.call("/kv/compaction", revision=str(cluster.put(b"/other")), physical=True)
    expected = [("overwritten", "/app/kept"), ("deleted", "/app/deleted"), ("created", "/app/deleted", "/app/kept")]

    (found,) = pages(cluster, "/app/")
    assert summary(found) == expected
    assert found["changes"][1]["first"] == last_with_key + 1
    assert "only the keys before and after them could be compared" in found["notes"][0]

    cluster.next_second()
    cluster.snapshot()
    cluster.call("/kv/compaction", revision=str(cluster.put(b"/other")), physical=True)
    assert summary(*pages(cluster, "/app/", lines=1)) == expected


def test_a_snapshot_with_too_many_events_is_read_in_parts(cluster, monkeypatch):
    revisions = [cluster.put(b"/app/key") for _ in range(8)]
    cluster.snapshot()
    cluster.call("/kv/compaction", revision=str(revisions[-1]), physical=True)
    monkeypatch.setattr(timeline, "MAX_EVENTS", 3)
    monkeypatch.setattr(search, "MAX_EVENTS", 3)
    found = [[row["last"] for row in page["changes"]] for page in pages(cluster, "/app/")]
    assert found == [revisions[:1:-1], revisions[1::-1]]


def test_discarded_data_is_searched_only_on_request_because_its_revisions_were_used_again(cluster):
    cluster.put(b"/app/discarded")
    cluster.snapshot()
    cluster.hosts.kill(cluster.name)
    cluster.next_second()
    cluster.name = "empty"
    cluster._start()
    for _ in range(3):
        cluster.put(b"/other")

    present, discarded = pages(cluster, "/app/")

    assert (summary(present), present["is_discarded"]) == ([], False)
    assert (summary(discarded), discarded["is_discarded"]) == ([("created", "/app/discarded")], True)


def test_another_clusters_snapshots_in_a_shared_bucket_are_not_searched(cluster):
    revision = cluster.put(b"/app/key")
    SnapshotBucket(cluster.s3, cluster.snapshots, Owner("users")).take(
        cluster.client, cluster.client.read(cluster.endpoint), ""
    )
    cluster.call("/kv/compaction", revision=str(revision))
    (found,) = pages(cluster, "/app/")
    assert (found["changes"], found["searched_after"]) == ([], revision)
    assert found["notes"] == []


def test_a_snapshot_without_a_revision_is_reported_as_not_searched(cluster):
    revision = cluster.put(b"/app/key")
    metadata = {"owner": cluster.backups.owner.name, "cluster-id": "abc"}  # as it is stored without a quorum
    cluster.s3.put_object(Bucket=cluster.snapshots, Key="replaced.db", Body=b"data", Metadata=metadata)
    cluster.call("/kv/compaction", revision=str(revision))
    (found,) = pages(cluster, "/app/")
    assert "were not searched, such as replaced.db@" in found["notes"][0]


def test_unreadable_backups_are_not_mistaken_for_empty_backups(cluster, monkeypatch):
    cluster.begin()
    revision = cluster.put(b"/app/key")
    cluster.capture()
    cluster.call("/kv/compaction", revision=str(revision))
    cluster.s3.put_object(Bucket=cluster.bucket, Key=cluster.latest().chain[0].key, Body=b"no gzip")
    assert "is damaged" in repair(cluster, changes=True).changes("/app/", 20)["notes"][0]

    monkeypatch.setattr(cluster.backups, "list", Mock(side_effect=AwsError("denied")))
    found = repair(cluster).changes("/app/", 20)
    assert (found["notes"], found["continue_at"]) == (
        ["The snapshots cannot be listed: denied"],
        f"revision={revision}",
    )


@pytest.mark.parametrize("source", ["history", "backup"])
def test_each_key_is_found_and_restored_by_the_name_that_history_shows(cluster, source):
    odd_keys = [b"/jfs\xfdA\x01\x02D", b"\0", b"\xff\xff", b"/a\\x41\xfe", b"/unit\\x2dname", "/\u0080".encode()]
    odd_keys += [b"/long" * 100 + b"1", b"/long" * 100 + b"2"]
    cluster.begin()
    for key in (*odd_keys, b"/unit-name"):
        cluster.put(key, key)
    backup = {"snapshot": cluster.snapshot()} if source == "backup" else {}
    delete(cluster, b"/unit-name")

    for key in odd_keys:
        mistake = delete(cluster, key)
        name = repair(cluster).changes("", 100)["changes"][0]["examples"][-1]
        if backup:
            cluster.capture()
        assert summary(repair(cluster, changes=True).changes(name, 1))[0][-1] == name
        selection = {"prefix": name, "exact": True, "before": 0 if backup else mistake, **backup}
        assert repair(cluster).bring_back(**selection, revision=mistake)["written"] == 1

    assert {each["key"]: each["value"] for each in cluster.data()} == {text(key): text(key) for key in odd_keys}
    assert repair(cluster).lost(prefix="/typo", exact=True, before=mistake, **backup)["existed"] == 0


def test_each_call_writes_only_for_a_moment_and_the_snapshot_is_downloaded_once(cluster, monkeypatch):
    for start in range(0, 300, 100):
        cluster.call("/kv/txn", success=[{"request_put": {"key": text(b"/%d" % (start + n))}} for n in range(100)])
    selection = {"prefix": "/", "before": 0, "snapshot": cluster.snapshot()}
    cluster.call("/kv/deleterange", **ALL)
    monkeypatch.setattr(restore_keys, "WRITE_S", -1)
    monkeypatch.setattr(cluster.backups, "download", download := Mock(wraps=cluster.backups.download))
    steps = repair(cluster)
    revision = steps.lost(**selection)["revision"]

    calls = [steps.bring_back(**selection, revision=revision)]
    while after := calls[-1]["next"]:
        calls.append(steps.bring_back(**selection, revision=revision, after=after))

    assert ([call["written"] for call in calls], download.call_count) == ([127, 127, 46, 0], 1)


def test_the_plan_of_one_restore_is_not_used_for_another(cluster):
    cluster.put(b"/a")
    cluster.put(b"/b")
    mistake = int(cluster.call("/kv/deleterange", **ALL)["header"]["revision"])
    steps = repair(cluster)
    steps.lost(prefix="/", before=mistake)
    assert steps.bring_back(prefix="/a", before=mistake, revision=mistake)["written"] == 1


def test_the_continuous_backup_has_changes_that_etcd_has_dropped_and_their_times(cluster):
    cluster.begin()
    revisions = []
    for change in (cluster.put, lambda key: delete(cluster, key)):
        revisions.append(change(b"/app/brief"))
        assert cluster.capture()
        cluster.next_second()
    revisions.append(cluster.put(b"/app/new"))
    assert cluster.capture()
    cluster.call("/kv/compaction", revision=str(revisions[-1]))
    revisions.append(cluster.put(b"/app/new"))

    found = repair(cluster, changes=True).changes("/app/", 100)["changes"]

    assert [each["last"] for each in found] == revisions[::-1]
    assert (found[2]["deleted"], found[0]["until"]) == (1, None)
    assert found[3]["since"] <= found[2]["since"] < found[2]["until"] <= found[1]["until"]


def test_without_continuous_backup_the_times_come_from_the_snapshots(cluster):
    for _ in range(2):
        cluster.put(b"/app/key")
        cluster.snapshot("manual.db")
    newest, oldest = repair(cluster).changes("/app/", 100)["changes"]
    assert (oldest["since"], bool(oldest["until"]), bool(newest["since"]), bool(newest["until"])) == (
        None,
        True,
        True,
        True,
    )


@pytest.mark.parametrize("cluster", V3, indirect=True)
def test_keys_are_restored_from_a_snapshot(cluster):
    cluster.call("/lease/grant", ID="7", TTL=900)
    cluster.put(b"/app/lock", lease=7)
    for key in (b"/app/deleted", b"/app/deleted-too", b"/app/overwritten", b"/app/same", b"/app/gone", b"/other"):
        cluster.put(key, b"older")
        cluster.put(key, b"right\xff" + key)
    delete(cluster, b"/app/gone")
    wanted = {"before": 0, "snapshot": cluster.snapshot()}
    for key in (b"/app/deleted", b"/app/deleted-too", b"/app/lock", b"/other"):
        delete(cluster, key)
    cluster.put(b"/app/new")
    before = cluster.put(b"/app/overwritten", b"wrong")
    cluster.call("/kv/compaction", revision=str(before), physical=True)
    with pytest.raises(EtcdError, match="compacted"):
        repair(cluster).lost(prefix="/app/", before=before)

    def found(**options):
        lost = repair(cluster).lost(**wanted, **options)
        return [lost[each]["names"] for each in ("writes", "newer", "leased", "created")]

    assert found(prefix="/app/deleted", exact=True) == [["/app/deleted"], [], [], []]
    assert found(prefix="/app/", only_deleted=True)[0] == ["/app/deleted", "/app/deleted-too"]
    assert found(prefix="/app/")[1:] == [["/app/overwritten"], ["/app/lock"], ["/app/new"]]
    assert repair(cluster).bring_back(**wanted, prefix="/app/", revision=before)["written"] == 3
    restored = {each["key"]: each["value"] for each in cluster.data()}
    keys = (b"/app/deleted", b"/app/deleted-too", b"/app/overwritten", b"/app/same")
    assert restored == {text(key): text(b"right\xff" + key) for key in keys} | {text(b"/app/new"): text(b"value")}


def test_a_revision_of_another_cluster_is_not_read_from_this_clusters_history(cluster):
    revision = [cluster.put(b"key") for _ in range(3)][-1]
    with pytest.raises(EtcdError, match="earlier cluster"):
        repair(cluster).lost(prefix="key", before=revision, cluster="abc")


def test_the_log_records_who_restored_which_keys(cluster, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.repair.function.logger", logger := Mock())
    cluster.put(b"key")
    mistake = delete(cluster, b"key")
    repair(cluster).bring_back(prefix="key", before=mistake, revision=mistake, by="arn:alice")
    logged = logger.warning.call_args.kwargs["extra"]
    assert [logged[each] for each in ("by", "prefix", "before", "written")] == ["arn:alice", "key", mistake, 1]


@pytest.fixture
def database(request, tmp_path):
    with (
        closing(RealEtcd(find_binary(V3[-1]), tmp_path, request.param)) as etcd,
        EtcdClient(connect_timeout=PATIENT, read_timeout=PATIENT) as client,
    ):
        etcd.form(["a"])
        eventually(lambda: client.read(etcd.endpoint("a")).is_linearizable)
        database = Database(etcd, client, V3[-1])
        with database.kv:
            yield database


def restore_all(database):
    mistake = database.delete("/app/", "/app0")
    return database.repair.bring_back(prefix="/app/", before=mistake, revision=mistake)


@pytest.mark.parametrize("database", [["--max-request-bytes=10000", "--max-txn-ops=4"]], indirect=True)
def test_a_value_that_is_too_large_to_restore_is_reported_and_the_others_are_restored(database):
    for number in range(30):
        database.put(f"/app/{number:02}", "x" * (9960 if number == 3 else 900))
    done = restore_all(database)
    assert (done["written"], done["too_large"]["names"]) == (29, ["/app/03"])


@pytest.mark.parametrize("database", [["--max-request-bytes=10485760"]], indirect=True)
def test_values_that_do_not_fit_into_one_response_are_read_in_parts(database, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.etcd.v3.MAX_DATA_BYTES", 7 * 10**6)
    for number in range(4):
        database.put(f"/app/{number}", "x" * 3 * 10**6)
    assert database.repair.usage()["prefixes"][0]["keys"] == 4
    assert restore_all(database)["written"] == 4

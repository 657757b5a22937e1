"""The search behind ``etcd-aws history``, with real etcd and its backups."""

import pytest

from etcd_aws_cluster.history import member_history, search
from etcd_aws_cluster.repair.function import RefusedError
from tests.contract.key_history import repair, search_pages, summary
from tests.support.real_etcd import V3

pytestmark = [pytest.mark.real_etcd, pytest.mark.usefixtures("no_repair_time_limits")]


def test_a_search_that_takes_too_long_shows_what_it_has_found_and_can_be_continued(cluster, monkeypatch):
    revisions = [cluster.put(b"/app/key") for _ in range(10)]
    monkeypatch.setattr(member_history, "WATCHED_REVISIONS_OF_SMALL_DATABASE", 2)
    monkeypatch.setattr(search, "LISTING_S", -1)
    found = search_pages(cluster, "/app/")
    assert [each["last"] for each in found[0]["changes"]] == revisions[:-4:-1]
    assert f"The search ended at revision {revisions[-4]}" in found[0]["notes"][-1]
    assert [each["last"] for page in found for each in page["changes"]] == revisions[::-1]


@pytest.mark.parametrize("cluster", V3, indirect=True)
def test_a_full_database_is_searched(cluster):
    cluster.put(b"/app/key")
    cluster.delete(b"/app/key")
    cluster.call("/maintenance/alarm", action="ACTIVATE", memberID="1", alarm="NOSPACE")
    assert summary(repair(cluster).changes("/app/", 20)) == [("deleted", "/app/key"), ("created", "/app/key")]


def test_a_corrupt_cluster_is_not_searched(cluster):
    cluster.call("/maintenance/alarm", action="ACTIVATE", memberID="1", alarm="CORRUPT")
    with pytest.raises(RefusedError, match="different data"):
        repair(cluster).changes("/app/", 20)


def test_the_continuous_backup_has_changes_that_etcd_has_dropped_and_their_times(cluster):
    cluster.begin_backup()
    revisions = []
    for change in (cluster.put, cluster.delete):
        revisions.append(change(b"/app/brief"))
        assert cluster.capture()
        cluster.wait_for_next_second()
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

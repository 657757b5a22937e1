"""The limits that keep the continuous backup's watch from overloading real etcd."""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.backup.continuous import capture, limits
from etcd_aws_cluster.core.errors import EtcdError
from tests.contract.backed_up import each_etcd
from tests.contract.gateway import ALL_KEYS, b64
from tests.support.real_etcd import eventually

pytestmark = pytest.mark.real_etcd


@each_etcd
def test_fragments_are_requested_only_if_the_writes_since_the_last_run_were_large(cluster, monkeypatch):
    def asks_for_fragments():
        assert cluster.capture()
        return watches.call_args.args[2]["fragment"]

    monkeypatch.setattr(capture, "watch", watches := Mock(wraps=capture.watch))
    cluster.put(b"old")
    cluster.begin_backup()
    cluster.put(b"config", bytes(10_000))
    cluster.call("/kv/deleterange", **ALL_KEYS)
    assert not asks_for_fragments(), "one large value must not make a mass deletion expensive"

    monkeypatch.setattr(limits, "_SMALL_TOTAL_BYTES", -1)
    cluster.put(b"large", bytes(300_000))
    assert asks_for_fragments()

    cluster.call("/kv/txn", success=[{"request_put": {"key": b64(b"%d" % number)}} for number in range(20)])
    assert not asks_for_fragments()
    cluster.call("/kv/deleterange", **ALL_KEYS)
    assert not asks_for_fragments()

    state = cluster.changes.read_state("written")
    del state["writes"]  # as 0.4.0 has stored it
    cluster.changes.write_state("written", state)
    cluster.put(b"small")
    assert asks_for_fragments()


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
    cluster.begin_backup()
    revision = write_megabytes(cluster, 2)
    assert cluster.capture(), "the size of the database is not the limit"
    assert watches.call_count == 1

    cluster.call("/kv/compaction", revision=str(revision), physical=True)
    last = write_megabytes(cluster, 4)
    eventually(lambda: cluster.client.read(cluster.endpoint).used_bytes > 4_000_000)

    assert not cluster.capture()
    assert watches.call_count == 1
    assert cluster.latest_point().revision == last


def test_after_a_restart_of_all_members_the_database_is_the_limit(cluster, watches):
    write_megabytes(cluster, 4)
    cluster.begin_backup()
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

    cluster.begin_backup()
    last = cluster.put(b"deadly")
    watches.side_effect = die
    with pytest.raises(EtcdError):  # from the snapshot that takes the place of the changes
        cluster.capture()
    cluster.hosts.restart(cluster.name)
    eventually(lambda: cluster.client.read(cluster.endpoint).is_linearizable)

    cluster.capture()

    assert watches.call_count == 1
    assert cluster.latest_point().revision == last

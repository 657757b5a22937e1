"""Reading the history of real etcd with a watch.

Also tests lambda_src/etcd_aws_cluster/etcd/watch_messages.py and lambda_src/etcd_aws_cluster/etcd/grpc.py.
"""

import itertools
import random
from contextlib import closing
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.etcd.watch import watch
from tests.contract.backed_up import each_etcd
from tests.contract.gateway import ALL_KEYS

pytestmark = pytest.mark.real_etcd


def watched_events(cluster, *, fragment):
    last = cluster.client.read(cluster.endpoint).revision
    events = []
    with closing(
        watch(cluster.client, cluster.endpoint, ALL_KEYS | {"start_revision": "2", "fragment": fragment})
    ) as told:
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
    responses = watch(cluster.client, cluster.endpoint, ALL_KEYS | {"start_revision": "2", "fragment": False})
    assert [len(next(responses)["events"]) for _ in range(2)] == [0, 1]
    with pytest.raises(EtcdError, match="connection reset"):
        next(responses)

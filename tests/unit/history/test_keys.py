"""Reading many values from a scripted server. tests/contract/repair/test_restore_keys.py has real etcd."""

from __future__ import annotations

import json
from datetime import timedelta

from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.transport import MAX_BODY_BYTES
from etcd_aws_cluster.history.keys import Keys
from tests.support.scripted_server import ok, serving

TIMEOUT = timedelta(seconds=30)


def test_values_are_read_in_smaller_pages_if_a_response_is_too_long() -> None:
    too_long = ok('{"header"' + " " * 65 * MAX_BODY_BYTES)
    one_value = ok(json.dumps({"responses": [{"response_range": {"kvs": [{"key": "YQ==", "mod_revision": "1"}]}}]}))
    with serving() as server, EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT) as client:
        server.responses["/v3/kv/txn"] = [too_long, one_value, one_value]
        values = list(Keys(client, server.endpoint).values([b"a", b"b"], revision=1))
    assert [len(request["success"]) for request in server.bodies_sent_to("/v3/kv/txn")] == [2, 1, 1]
    assert len(values) == 2

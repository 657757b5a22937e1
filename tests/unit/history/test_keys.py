"""Reading many values from a scripted server. tests/contract/repair/test_restore_keys.py has real etcd."""

import json
from base64 import b64decode
from datetime import timedelta

from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.transport import MAX_BODY_BYTES
from etcd_aws_cluster.history.keys import Keys
from tests.support.scripted_server import ok, serving

TIMEOUT = timedelta(seconds=30)


def test_values_are_read_in_smaller_pages_if_a_response_is_too_long() -> None:
    too_long = ok('{"header"' + " " * 65 * MAX_BODY_BYTES)
    one_value = [ok(json.dumps({"kvs": [{"key": key, "mod_revision": "1"}]})) for key in ("YQ==", "Yg==")]
    listing = {b"a": 1, b"b": 1}
    with serving() as server, EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT) as client:
        server.responses["/v3/kv/range"] = [too_long, *one_value]
        values = list(Keys(client, server.endpoint).values(list(listing), revision=1, listing=listing))
    range_ends = [b64decode(request["range_end"]) for request in server.bodies_sent_to("/v3/kv/range")]
    assert range_ends == [b"b\0", b"a\0", b"b\0"]
    assert len(values) == 2

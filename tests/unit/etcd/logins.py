"""etcd's responses to a login."""

from __future__ import annotations

from etcd_aws_cluster.etcd.login import User
from tests.support.scripted_server import http, ok
from tests.unit.etcd import recorded as r

USER = User("root", "pässword")
NO_NAME = http(400, r.refusal_3_5("etcdserver: user name is empty", 3).encode())
WRONG = http(400, r.refusal_3_5("etcdserver: authentication failed, invalid user ID or password", 3).encode())
NO_LEADER = http(503, r.refusal_3_5("etcdserver: no leader", 14).encode())
TOKEN = ok('{"token":"cuDmbbHGRVjgUCgZ.21"}')
LOGIN = "/v3/auth/authenticate"

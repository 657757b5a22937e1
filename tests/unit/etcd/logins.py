"""A user, and etcd's responses to logins and to requests that need one."""

from etcd_aws_cluster.etcd.login import User
from tests.support.scripted_server import http, ok
from tests.unit.etcd import recorded

USER = User("root", "pässword")
LOGIN_REQUIRED = http(400, recorded.refusal_3_5("etcdserver: user name is empty", 3).encode())
WRONG_PASSWORD = http(
    400, recorded.refusal_3_5("etcdserver: authentication failed, invalid user ID or password", 3).encode()
)
NO_LEADER = http(503, recorded.refusal_3_5("etcdserver: no leader", 14).encode())
TOKEN = ok('{"token":"cuDmbbHGRVjgUCgZ.21"}')
LOGIN = "/v3/auth/authenticate"

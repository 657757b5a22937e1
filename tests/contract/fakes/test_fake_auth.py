"""``FakeAuth`` behaves like real etcd: after each change, both have the same users and refuse the same calls."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from etcd_aws_cluster.core.access.users import Call, Permission, Step
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.login import Login, User
from etcd_aws_cluster.etcd.users import UserApi
from tests.contract.gateway import CALL_TIMEOUT
from tests.fakes.fake_auth import FakeAuth
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd

ROLE = "etcd-aws:shop"
READ = Permission(b"/a/", b"/a0", "READ")
CHANGES = [
    (Call(Step.ENABLE, ""), ""),
    (Call(Step.ADD_USER, "root"), "secret"),
    (Call(Step.ENABLE, ""), ""),
    (Call(Step.GRANT_ROLE, "root", "root"), ""),
    (Call(Step.ENABLE, ""), ""),
    (Call(Step.GRANT_PERMISSION, "", ROLE, READ), ""),
    *[(Call(Step.ADD_ROLE, "", ROLE), "")] * 2,
    (Call(Step.GRANT_ROLE, "shop", ROLE), ""),
    *[(Call(Step.ADD_USER, "shop"), "first")] * 2,
    (Call(Step.SET_PASSWORD, "shop"), "second"),
    (Call(Step.GRANT_ROLE, "shop", "unknown"), ""),
    *[(Call(Step.GRANT_ROLE, "shop", ROLE), "")] * 2,
    (Call(Step.GRANT_PERMISSION, "", ROLE, READ._replace(kind="READWRITE")), ""),
    (Call(Step.GRANT_PERMISSION, "", ROLE, READ), ""),
    *[(Call(Step.REVOKE_PERMISSION, "", ROLE, READ), "")] * 2,
    *[(Call(Step.REVOKE_ROLE, "shop", ROLE), "")] * 2,
    (Call(Step.GRANT_ROLE, "shop", ROLE), ""),
    *[(Call(Step.DELETE_ROLE, "", ROLE), "")] * 2,
    (Call(Step.ADD_ROLE, "", ROLE), ""),
    *[(Call(Step.DELETE_USER, "shop"), "")] * 2,
    (Call(Step.ADD_USER, "shop"), ""),
    (Call(Step.SET_PASSWORD, "shop"), "second"),
    (Call(Step.DISABLE, ""), ""),
]
"""Calls with their passwords. Most of those that are repeated fail the second time."""


def outcome(action, *arguments):
    try:
        return action(*arguments)
    except EtcdError as error:
        return error.message


def observe(api, users_revision, call, password):
    """Make a change, and return all that the controller can see of it."""
    revision_before = users_revision()
    error = outcome(api.apply, call, password)
    revision = users_revision()
    logins = [outcome(api.accepts, "shop", attempt) for attempt in ("first", "second")]
    return error, api.read(), logins, revision > 0, revision == revision_before


def test_the_fake_follows_etcds_rules_for_users(tmp_path, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.etcd.users._REQUEST_TIMEOUT", CALL_TIMEOUT)
    fake = FakeAuth()
    fake_api = UserApi(SimpleNamespace(call=lambda _endpoint, path, body, _timeout: fake.call(path, body)), "")
    login = Login(lambda: User("root", "secret"))

    with (
        closing(RealEtcd(find_binary(V3[-1]), tmp_path, ["--bcrypt-cost=4"])) as hosts,
        EtcdClient(connect_timeout=CALL_TIMEOUT, read_timeout=CALL_TIMEOUT, login=login) as etcd,
    ):
        hosts.form(["a"])
        endpoint = hosts.endpoint("a")
        eventually(lambda: etcd.read(endpoint).is_linearizable)

        for call, password in CHANGES:
            real = observe(UserApi(etcd, endpoint), lambda: etcd.users_revision(endpoint), call, password)
            assert observe(fake_api, fake.users_revision, call, password) == real, call

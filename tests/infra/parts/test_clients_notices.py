"""A client's declaration that is probably a mistake gets a notice, which does not fail ``cdk deploy --strict``."""

import json

import pytest

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.clients import all_keys_notices, read_client, read_clients
from tests.infra.parts.declared_clients import SHOP, stack_of

WITHOUT_CREDENTIALS = {"user": "shop", "write": ["/shop/"]}


def messages_about_clients(stack, level):
    constructs = [construct for construct in stack.node.find_all() if construct.node.id == "Clients"]
    entries = [entry for construct in constructs for entry in construct.node.metadata]
    return [entry.data for entry in entries if entry.type == f"aws:cdk:{level}"]


def test_each_mistake_gets_a_notice_and_no_warning():
    stack = stack_of({"user": "report", "read": "", "write": "", "secret": True}, WITHOUT_CREDENTIALS)

    may_read, may_write, no_credentials = messages_about_clients(stack, "info")

    assert 'etcd:clients: the user report may read all keys, because read is "".' in may_read
    assert 'the user report may read and write all keys, because write is "".' in may_write
    assert 'For no keys, write []. If you mean all keys, write [""].' in may_write
    assert "etcd:clients: the user shop can get no credentials" in no_credentials
    assert not messages_about_clients(stack, "warning")


def test_a_cdk_app_gets_the_notices_too(stack, vpc):
    clients = [{"user": "report", "write": "", "secret": True}]
    cluster = EtcdCluster(stack, "Etcd", vpc=vpc, etcd_version="3.7", auth=True, clients=clients)
    cluster.grant_client(user="audit", read="", secret=True)

    from_setting, from_method = messages_about_clients(stack, "info")

    assert "the user report may read and write all keys" in from_setting
    assert "grant_client: the user audit may read all keys" in from_method


@pytest.mark.parametrize("key", ["read", "write"])
def test_an_empty_string_still_means_all_keys(key):
    (client,) = read_clients(json.dumps(SHOP | {key: ""}))
    assert client == read_client(SHOP | {key: [""]})
    assert list(all_keys_notices(client))


@pytest.mark.parametrize("prefixes", [[""], [], None, "/shop/"])
def test_other_prefixes_get_no_notice(prefixes):
    assert not list(all_keys_notices(read_client(SHOP | {"read": prefixes, "write": prefixes})))


def test_a_user_that_has_a_way_to_its_credentials_gets_no_notice():
    stack = stack_of(
        WITHOUT_CREDENTIALS,
        SHOP,
        {"user": "revoked", "read": [], "write": [], "secret": True},
        {"user": "patroni", "write": ["/service/"], "password": True},
    )
    assert not messages_about_clients(stack, "info")


def test_a_user_needs_no_role_if_your_own_ca_issues_its_certificate():
    stack = stack_of(
        WITHOUT_CREDENTIALS, pki="own", host_tls_source="ssm:/pki/host", controller_tls_source="ssm:/pki/controller"
    )
    assert not messages_about_clients(stack, "info")


@pytest.mark.parametrize(("http_port", "notice_count"), [(0, 0), (2382, 1)])
def test_with_an_http_port_a_client_that_logs_in_with_a_password_gets_a_notice(stack, vpc, http_port, notice_count):
    cluster = EtcdCluster(stack, "Etcd", vpc=vpc, etcd_version="3.7", auth=True, etcd_http_port=http_port)
    warnings = messages_about_clients(stack, "warning")
    cluster.grant_client(user="patroni", write=["/service/"], password=True, secret=True)
    cluster.grant_client(user="shop", write=["/shop/"], secret=True)  # the gateway rejects its certificate

    notices = messages_about_clients(stack, "info")

    assert len(notices) == notice_count
    assert all("the user patroni logs in with a password" in notice for notice in notices)
    assert messages_about_clients(stack, "warning") == warnings

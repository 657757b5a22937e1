"""How the client detects a member's version, and how it uses connections."""

import pytest

from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.scripted_server import ok, serving, serving_paths
from tests.unit.etcd import recorded as r


@pytest.mark.parametrize(
    ("version", "prefix"), [("3.0.17", "/v3alpha"), ("3.2.32", "/v3alpha"), ("3.3.27", "/v3beta"), ("3.4.0", "/v3")]
)
def test_each_version_is_called_with_its_own_path_prefix(client: EtcdClient, version: str, prefix: str) -> None:
    answers = {
        "/version": ok(f'{{"etcdserver":"{version}","etcdcluster":"{version}"}}'),
        f"{prefix}/maintenance/status": ok(r.STATUS.replace("3.5.1", version)),
        f"{prefix}/kv/range": ok(r.RANGE),
        f"{prefix}/cluster/member/list": ok(r.MEMBERS),
    }
    with serving_paths(dict(answers)) as server:
        reading = client.read(server.endpoint)

    assert reading.is_linearizable
    assert reading.supports_learners == (prefix == "/v3")


@pytest.mark.parametrize(
    ("server_version", "cluster_version", "expected"),
    [
        ("3.4.23", "3.3.0", False),  # a rolling upgrade: its 3.3 members would make voters of learners
        ("3.5.1", "3.4.0", True),
        ("3.5.1", "3.0.0", True),  # a cluster that forms
        ("3.5.1", "not_decided", True),
        ("3.6.0-rc.1", "3.6.0", True),
        ("3.3.27", "3.3.0", False),
    ],
)
def test_learners_are_supported_only_if_the_cluster_version_supports_them(
    client: EtcdClient, server_version: str, cluster_version: str, *, expected: bool
) -> None:
    version = ok(f'{{"etcdserver":"{server_version}","etcdcluster":"{cluster_version}"}}')
    status = ok(r.STATUS.replace("3.5.1", server_version))
    prefix = "/v3beta" if server_version.startswith("3.3") else "/v3"
    answers = {
        "/version": version,
        f"{prefix}/maintenance/status": status,
        f"{prefix}/kv/range": ok(r.RANGE),
        f"{prefix}/cluster/member/list": ok(r.MEMBERS),
    }
    with serving_paths(dict(answers)) as server:
        reading = client.read(server.endpoint)

    assert reading.is_linearizable
    assert reading.supports_learners is expected


def test_the_version_is_cached_once_it_is_settled(client: EtcdClient) -> None:
    with serving(status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        for _ in range(3):
            client.read(server.endpoint)

    assert len(server.bodies_sent_to("/version")) == 1


def test_the_version_is_not_cached_during_an_upgrade(client: EtcdClient) -> None:
    version = ok('{"etcdserver":"3.5.1","etcdcluster":"3.4.0"}')
    with serving(version=version, status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        for _ in range(2):
            client.read(server.endpoint)

    assert len(server.bodies_sent_to("/version")) == 2


def test_connections_are_reused(client: EtcdClient) -> None:
    with serving(status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        for _ in range(3):
            client.read(server.endpoint)

        assert server.connections == 1


def test_proxy_environment_variables_are_ignored(client: EtcdClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    with serving(status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        assert client.read(server.endpoint).is_linearizable


def test_an_upgrade_in_place_is_noticed(client: EtcdClient) -> None:
    with serving(status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        client.read(server.endpoint)
        server.responses["/v3/maintenance/status"] = ok(r.STATUS.replace("3.5.1", "3.6.0"))
        server.responses["/version"] = ok('{"etcdserver":"3.6.0","etcdcluster":"3.6.0"}')

        first, second = client.read(server.endpoint), client.read(server.endpoint)

    assert "has changed from" in first.error
    assert not first.is_linearizable
    assert second.version == "3.6.0"
    assert second.is_linearizable


def test_a_closed_client_can_be_used_again(client: EtcdClient) -> None:
    with serving(status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        client.read(server.endpoint)
        client.close()

        assert client.read(server.endpoint).is_linearizable
        assert server.connections == 2
        assert len(server.bodies_sent_to("/version")) == 2

"""Reading an endpoint: what real etcd says, by version."""

from __future__ import annotations

import pytest

from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.scripted_server import http, ok, serving, serving_paths
from tests.unit.etcd import recorded as r


def test_a_voter_of_3_5_is_read_with_a_linearizable_list(client: EtcdClient) -> None:
    with serving(status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        reading = client.read(server.endpoint)

    assert reading.error == ""
    assert (reading.cluster_id, reading.member_id, reading.leader_id) == (r.CLUSTER_ID, r.N1, r.N3)
    assert reading.raft_index == 16
    assert reading.version == "3.5.1"
    assert reading.supports_learners
    assert reading.members is not None
    assert [m.name for m in reading.members] == ["n3", "n1", "n2"]
    assert reading.members[1].peer_urls == ("http://127.0.20.11:2380",)
    assert server.asked("/v3/cluster/member/list") == [{"linearizable": True}]
    assert server.asked("/v3/kv/range") == []


def test_3_4_confirms_its_member_list_by_a_linearizable_read(client: EtcdClient) -> None:
    with serving(version=ok(r.VERSION_3_4), status=ok(r.STATUS_3_4), range=ok(r.RANGE), list=ok(r.MEMBERS)) as server:
        reading = client.read(server.endpoint)

    asked = [path for _, path, _ in server.requests]
    assert reading.is_linearizable
    assert asked.index("/v3/kv/range") < asked.index("/v3/cluster/member/list")


@pytest.mark.parametrize(
    "refused",
    [
        http(503, r.refusal_3_4("etcdserver: request timed out", 14).encode()),
        http(403, r.refusal_3_4("etcdserver: permission denied", 7).encode()),
        http(400, r.refusal_3_4("etcdserver: user name is empty", 3).encode()),
    ],
)
def test_a_member_list_of_3_4_is_not_confirmed_if_the_read_fails(client: EtcdClient, refused: bytes) -> None:
    with serving(version=ok(r.VERSION_3_4), status=ok(r.STATUS_3_4), range=refused, list=ok(r.MEMBERS)) as server:
        reading = client.read(server.endpoint)

    assert reading.members is None
    assert reading.error != ""
    assert reading.cluster_id == r.CLUSTER_ID


def test_a_learner_has_no_member_list(client: EtcdClient) -> None:
    with serving(version=ok(r.VERSION_3_4), status=ok(r.STATUS_OF_LEARNER)) as server:
        reading = client.read(server.endpoint)

    assert reading.is_learner
    assert reading.members is None
    assert reading.error == ""
    assert reading.member_id == r.N4


def test_an_unstarted_learner_in_the_list_has_no_name(client: EtcdClient) -> None:
    with serving(status=ok(r.STATUS), list=ok(r.MEMBERS_WITH_UNSTARTED_LEARNER)) as server:
        members = client.read(server.endpoint).members

    assert members is not None
    assert [(m.is_learner, m.is_started) for m in members if m.member_id == r.N4] == [(True, False)]


def test_a_member_without_a_leader_gets_no_further_requests(client: EtcdClient) -> None:
    with serving(status=ok(r.STATUS_WITHOUT_LEADER), list=ok(r.MEMBERS)) as server:
        reading = client.read(server.endpoint)

    assert reading.leader_id is None
    assert reading.members is None
    assert "no leader" in reading.error
    assert server.asked("/v3/cluster/member/list") == []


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

    assert len(server.asked("/version")) == 1


def test_the_version_is_not_cached_during_an_upgrade(client: EtcdClient) -> None:
    version = ok('{"etcdserver":"3.5.1","etcdcluster":"3.4.0"}')
    with serving(version=version, status=ok(r.STATUS), list=ok(r.MEMBERS)) as server:
        for _ in range(2):
            client.read(server.endpoint)

    assert len(server.asked("/version")) == 2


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
        server.answers["/v3/maintenance/status"] = ok(r.STATUS.replace("3.5.1", "3.6.0"))
        server.answers["/version"] = ok('{"etcdserver":"3.6.0","etcdcluster":"3.6.0"}')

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
        assert len(server.asked("/version")) == 2


def test_3_3_without_a_quorum_shows_its_own_member_list(client: EtcdClient) -> None:
    answers = {
        "/version": ok('{"etcdserver":"3.3.27","etcdcluster":"3.3.0"}'),
        "/v3beta/maintenance/status": ok(r.STATUS_WITHOUT_LEADER.replace("3.5.1", "3.3.27")),
        "/v3beta/cluster/member/list": ok(r.MEMBERS),
    }
    with serving_paths(dict(answers)) as server:
        reading = client.read(server.endpoint)

    assert reading.members is None
    assert reading.unproven_members is not None
    assert len(reading.unproven_members) == 3
    assert reading.error != ""


def v2(**answers: bytes) -> dict[str, bytes]:
    return {
        "version": ok('{"etcdserver":"2.3.8","etcdcluster":"2.3.0"}'),
        "v2_self": ok(r.V2_SELF),
        "v2_leader": ok(r.V2_LEADER),
        "v2_keys": http(200, b'{"action":"get","node":{"dir":true}}', X_Raft_Index="41"),
        "v2_members": http(200, r.V2_MEMBERS.encode(), X_Etcd_Cluster_Id=r.V2_CLUSTER_ID),
        **answers,
    }


def test_etcd_2_is_read_through_the_v2_api(client: EtcdClient) -> None:
    with serving(**v2()) as server:
        reading = client.read(server.endpoint)

    assert reading.error == ""
    assert reading.cluster_id == int(r.V2_CLUSTER_ID, 16)
    assert reading.member_id == int("60bdf38500fbeb99", 16)
    assert reading.leader_id == int("425a8a6a3470190f", 16)
    assert reading.raft_index == 41
    assert not reading.supports_learners
    assert reading.members is not None
    assert [m.name for m in reading.members] == ["n3", "", "n1"]


def test_etcd_2_without_a_quorum_has_no_confirmed_member_list(client: EtcdClient) -> None:
    timed_out = http(
        500, b'{"errorCode":300,"message":"Raft Internal Error","cause":"etcdserver: request timed out","index":0}'
    )
    with serving(**v2(v2_keys=timed_out)) as server:
        reading = client.read(server.endpoint)

    assert reading.cluster_id == int(r.V2_CLUSTER_ID, 16)
    assert reading.members is None
    assert reading.leader_id is None
    assert reading.unproven_members is not None
    assert "Raft Internal Error" in reading.error


def test_etcd_2_without_a_leader_gets_no_quorum_read(client: EtcdClient) -> None:
    with serving(**v2(v2_leader=http(503, r.V2_DURING_ELECTION.encode()))) as server:
        reading = client.read(server.endpoint)

    assert "During election" in reading.error
    assert reading.unproven_members is not None
    assert server.asked("/v2/keys/?quorum=true") == []
    assert len(server.asked("/v2/members/leader")) == 1


def test_etcd_2_gets_time_for_the_election_after_its_leader_was_removed(client: EtcdClient, monkeypatch) -> None:
    of_removed_leader = ok(r.V2_SELF.replace("425a8a6a3470190f", "3039"))
    electing = http(503, r.V2_DURING_ELECTION.encode())
    with serving(**v2(v2_self=of_removed_leader, v2_leader=[electing, electing, ok(r.V2_LEADER)])) as server:
        elected = client.read(server.endpoint)
        server.answers["/v2/members/leader"] = electing
        monkeypatch.setattr("etcd_aws_cluster.etcd.v2.ELECTION_WAIT_S", 0.1)
        never_elected = client.read(server.endpoint)

    assert elected.is_linearizable
    assert "During election" in never_elected.error


def test_etcd_2_is_identified_by_its_client_url_if_it_does_not_report_its_id(client: EtcdClient) -> None:
    with serving(**v2(v2_self=ok(""))) as server:
        nobody = client.read(server.endpoint)
        listed = r.V2_MEMBERS.replace("http://127.0.20.11:2379", server.endpoint)
        server.answers["/v2/members"] = http(200, listed.encode(), X_Etcd_Cluster_Id=r.V2_CLUSTER_ID)
        n1 = client.read(server.endpoint)

    assert "0 members with the client URL" in nobody.error
    assert n1.member_id == r.N1
    assert n1.is_linearizable


def test_any_number_of_keys_may_be_in_etcd_2(client: EtcdClient) -> None:
    with serving(**v2(v2_keys=http(200, b"x" * 3_000_000, X_Raft_Index="41"))) as server:
        assert client.read(server.endpoint).is_linearizable


def test_a_v2_member_list_without_the_cluster_id_is_an_error(client: EtcdClient) -> None:
    with serving(**v2(v2_members=ok(r.V2_MEMBERS))) as server:
        reading = client.read(server.endpoint)

    assert reading.members is None
    assert "x-etcd-cluster-id" in reading.error

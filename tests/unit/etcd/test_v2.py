"""Reading and changing members through the v2 API."""

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import MemberId
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.scripted_server import http, ok, serving
from tests.unit.etcd import recorded as r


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
    assert server.bodies_sent_to("/v2/keys/?quorum=true") == []
    assert len(server.bodies_sent_to("/v2/members/leader")) == 1


def test_etcd_2_gets_time_for_the_election_after_its_leader_was_removed(client: EtcdClient, monkeypatch) -> None:
    of_removed_leader = ok(r.V2_SELF.replace("425a8a6a3470190f", "3039"))
    electing = http(503, r.V2_DURING_ELECTION.encode())
    with serving(**v2(v2_self=of_removed_leader, v2_leader=[electing, electing, ok(r.V2_LEADER)])) as server:
        elected = client.read(server.endpoint)
        server.responses["/v2/members/leader"] = electing
        monkeypatch.setattr("etcd_aws_cluster.etcd.v2.ELECTION_WAIT_S", 0.1)
        never_elected = client.read(server.endpoint)

    assert elected.is_linearizable
    assert "During election" in never_elected.error


def test_etcd_2_is_identified_by_its_client_url_if_it_does_not_report_its_id(client: EtcdClient) -> None:
    with serving(**v2(v2_self=ok(""))) as server:
        nobody = client.read(server.endpoint)
        listed = r.V2_MEMBERS.replace("http://127.0.20.11:2379", server.endpoint)
        server.responses["/v2/members"] = http(200, listed.encode(), X_Etcd_Cluster_Id=r.V2_CLUSTER_ID)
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


PEER_URL = "http://127.0.20.14:2380"
ID = MemberId(12345)


V2 = ok('{"etcdserver":"2.3.8","etcdcluster":"2.3.0"}')


def test_v2_adds_a_voter(client: EtcdClient) -> None:
    created = http(201, b'{"id":"5e852d4207132159","name":"","peerURLs":["http://127.0.20.14:2380"],"clientURLs":[]}')
    with serving(version=V2, v2_members=created) as server:
        client.add_member(server.endpoint, PEER_URL, as_learner=False)

    assert server.bodies_sent_to("/v2/members") == [{"peerURLs": [PEER_URL]}]


def test_v2_refuses_an_addition(client: EtcdClient) -> None:
    answer = http(409, b'{"message":"membership: peerURL exists"}')
    with serving(version=V2, v2_members=answer) as server, pytest.raises(EtcdError) as error:
        client.add_member(server.endpoint, PEER_URL, as_learner=False)

    assert error.value.message == "membership: peerURL exists"


@pytest.mark.parametrize(
    "answer",
    [
        http(204, b""),
        http(404, b'{"message":"No such member: 3039"}'),
        http(410, b'{"message":"Member permanently removed: 3039"}'),
    ],
)
def test_v2_removes_by_the_id_in_hex(client: EtcdClient, answer: bytes) -> None:
    with serving(version=V2, v2_member=answer) as server:
        client.remove_member(server.endpoint, ID)

    assert ("DELETE", "/v2/members/3039", b"") in server.requests


def test_a_removal_through_a_disabled_v2_api_is_an_error(client: EtcdClient) -> None:
    with serving(version=V2) as server, pytest.raises(EtcdError, match="404"):
        client.remove_member(server.endpoint, ID)

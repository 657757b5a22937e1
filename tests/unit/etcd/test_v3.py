"""Reading a member through the v3 API, with the responses of real etcd."""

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
    assert server.bodies_sent_to("/v3/cluster/member/list") == [{"linearizable": True}]
    assert server.bodies_sent_to("/v3/kv/range") == []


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
    assert server.bodies_sent_to("/v3/cluster/member/list") == []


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

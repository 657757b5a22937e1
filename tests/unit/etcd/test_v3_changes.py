"""Changes: what is sent, and what the answers of each version mean."""

from collections.abc import Callable

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import MemberId
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.scripted_server import http, ok, serving, serving_paths
from tests.unit.etcd import recorded as r

PEER_URL = "http://127.0.20.14:2380"
ID = MemberId(12345)
CHANGES: dict[str, Callable[[EtcdClient, str], None]] = {
    "add": lambda client, endpoint: client.add_member(endpoint, PEER_URL, as_learner=True),
    "promote": lambda client, endpoint: client.promote_member(endpoint, ID),
    "remove": lambda client, endpoint: client.remove_member(endpoint, ID),
    "transfer": lambda client, endpoint: client.move_leadership(endpoint, ID),
}

# Versions write the same error in different forms, and with different HTTP statuses.
all_versions = pytest.mark.parametrize("form", [r.refusal_3_4, r.refusal_3_5, r.refusal_3_6])


@all_versions
@pytest.mark.parametrize("change", CHANGES)
def test_an_error_contains_etcds_message(client: EtcdClient, form: Callable[[str, int], str], change: str) -> None:
    answer = http(503, form("etcdserver: unhealthy cluster", 14).encode())
    with serving(**{change: answer}) as server, pytest.raises(EtcdError, match="unhealthy cluster") as error:
        CHANGES[change](client, server.endpoint)

    assert error.value.message == "etcdserver: unhealthy cluster"
    assert not error.value.is_learner_behind


@all_versions
@pytest.mark.parametrize(
    ("change", "message"),
    [
        ("promote", "etcdserver: can only promote a learner member"),
        ("remove", "etcdserver: member not found"),
    ],
)
def test_repeating_a_change_is_not_an_error(
    client: EtcdClient, form: Callable[[str, int], str], change: str, message: str
) -> None:
    with serving(**{change: http(404, form(message, 5).encode())}) as server:
        CHANGES[change](client, server.endpoint)

    assert server.requests[-1][1].endswith(change)
    assert server.requests[-1][2] == b'{"ID": "12345"}'


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ("add", "etcdserver: Peer URLs already exists"),
        ("add", "etcdserver: member not found"),  # the new ID would be that of a member that was just removed
        ("promote", "etcdserver: member not found"),
    ],
)
def test_other_refusals_are_errors(client: EtcdClient, change: str, message: str) -> None:
    with serving(**{change: http(400, r.refusal_3_5(message, 9).encode())}) as server, pytest.raises(EtcdError):
        CHANGES[change](client, server.endpoint)


def test_a_learner_that_is_behind_is_recognized(client: EtcdClient) -> None:
    refusal = r.refusal_3_5("etcdserver: can only promote a learner member which is in sync with leader", 9)
    with serving(promote=http(400, refusal.encode())) as server, pytest.raises(EtcdError) as error:
        client.promote_member(server.endpoint, ID)

    assert error.value.is_learner_behind


@pytest.mark.parametrize("as_learner", [True, False])
def test_a_member_is_added_as_a_learner_or_as_a_voter(client: EtcdClient, *, as_learner: bool) -> None:
    with serving(add=ok(r.ADDED_LEARNER)) as server:
        client.add_member(server.endpoint, PEER_URL, as_learner=as_learner)

    learner = {"isLearner": True} if as_learner else {}
    assert server.bodies_sent_to("/v3/cluster/member/add") == [{"peerURLs": [PEER_URL], **learner}]


@pytest.mark.parametrize(
    ("server_version", "cluster_version"),
    [("2.3.8", "2.3.0"), ("3.2.32", "3.2.0"), ("3.3.27", "3.3.0"), ("3.4.23", "3.3.0")],
)
def test_no_learner_is_requested_from_an_etcd_that_does_not_support_learners(
    client: EtcdClient, server_version: str, cluster_version: str
) -> None:
    version = ok(f'{{"etcdserver":"{server_version}","etcdcluster":"{cluster_version}"}}')
    with serving_paths({"/version": version}) as server, pytest.raises(EtcdError, match="has no learners"):
        client.add_member(server.endpoint, PEER_URL, as_learner=True)

    assert [path for _, path, _ in server.requests] == ["/version"]


def test_a_transfer_names_its_target(client: EtcdClient) -> None:
    with serving(transfer=ok("{}")) as server:
        client.move_leadership(server.endpoint, ID)

    assert server.bodies_sent_to("/v3/maintenance/transfer-leadership") == [{"targetID": "12345"}]

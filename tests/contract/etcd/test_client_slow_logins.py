"""What the functions read of a real cluster that has authentication, no TLS, and slow disks.

A request that would outlast its timeout fails at once, so no test depends on the machine's speed. All other requests
reach etcd.
"""

import math
from contextlib import closing

import pytest

from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.login import Login, User
from etcd_aws_cluster.etcd.transport import Transport
from tests.support.real_etcd import TIMEOUT, V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd

ROOT = User("root", "correct horse")
LOGIN = "/v3/auth/authenticate"
QUORUM_READ = "/v3/cluster/member/list"
DEFAULT_TIMEOUT_S = 2
FOREIGN_TOKEN = "abcdefghijklmnop.1000000"
"""A simple token ends with a raft index. etcd 3.5 to 3.7 do not respond until they have applied that index."""


class Delays:
    """Simulated durations of requests. The client's read timeout counts as the functions' default.

    Attributes:
        seconds: How long a request takes, by endpoint and path.
        waited_s: How long the client has waited in all.
        while_waiting: Functions, of which each timeout calls the next. They stand for other threads.
    """

    def __init__(self):
        self.seconds = {}
        self.waited_s = 0
        self.while_waiting = []

    def wait(self, endpoint, path, token, read_timeout):
        duration_s = math.inf if token == FOREIGN_TOKEN else self.seconds.get((endpoint, path), 0)
        timeout_s = DEFAULT_TIMEOUT_S * (read_timeout / TIMEOUT)
        self.waited_s += min(duration_s, timeout_s)
        if duration_s < timeout_s:
            return

        if self.while_waiting:
            self.while_waiting.pop(0)()
        raise EtcdError(f"POST {endpoint}{path}: timed out", timed_out=True)


@pytest.fixture
def delays(monkeypatch):
    delays = Delays()
    send = Transport.send

    def send_slowly(transport, method, endpoint, path, *body, **options):
        token = options.get("headers", {}).get("Authorization")
        delays.wait(endpoint, path, token, options.get("read_timeout") or TIMEOUT)
        return send(transport, method, endpoint, path, *body, **options)

    monkeypatch.setattr(Transport, "send", send_slowly)
    return delays


def new_client():
    return EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT, login=Login(lambda: ROOT))


@pytest.fixture
def etcd():
    with new_client() as client:
        yield client


@pytest.fixture(scope="module", params=V3[1:])
def endpoints(request, tmp_path_factory):
    hosts = RealEtcd(find_binary(request.param), tmp_path_factory.mktemp("etcd"), ["--bcrypt-cost=4"])
    with closing(hosts), new_client() as etcd:
        hosts.form(["member", "peer"])
        member = hosts.endpoint("member")
        peer = hosts.endpoint("peer")
        eventually(lambda: etcd.read(member).is_linearizable)

        etcd.call(member, "/auth/role/add", {"name": "root"}, TIMEOUT)
        etcd.call(member, "/auth/user/add", {"name": ROOT.name, "password": ROOT.password}, TIMEOUT)
        etcd.call(member, "/auth/user/grant", {"user": ROOT.name, "role": "root"}, TIMEOUT)
        etcd.call(member, "/auth/enable", {}, TIMEOUT)
        eventually(lambda: etcd.read(peer).is_linearizable)
        yield member, peer


def test_after_a_slow_login_each_quorum_read_of_the_run_gets_five_seconds(endpoints, etcd, delays):
    member, _ = endpoints
    delays.seconds = {(member, LOGIN): 4.9, (member, QUORUM_READ): 4.9}

    status = etcd.read(member)

    assert (status.is_linearizable, status.symptom) == (True, Symptom.SLOW)
    assert etcd.read(member).is_linearizable


def test_the_next_run_begins_with_the_usual_timeout(endpoints, etcd, delays):
    member, _ = endpoints
    delays.seconds = {(member, LOGIN): 3}
    etcd.read(member)
    etcd.close()

    delays.seconds = {(member, QUORUM_READ): 3}

    assert not etcd.read(member).is_linearizable


def test_the_token_of_a_peer_replaces_a_second_login(endpoints, etcd, delays):
    member, peer = endpoints
    delays.seconds = {(member, LOGIN): math.inf, (member, QUORUM_READ): 3}
    peer_status = etcd.read(peer)

    status = etcd.read(member)

    assert (status.is_linearizable, status.symptom) == (True, Symptom.SLOW)
    assert status.member_id != peer_status.member_id
    assert delays.waited_s == 2 + 3


def test_a_token_that_a_peer_issues_during_the_second_login_is_used(endpoints, etcd, delays):
    member, peer = endpoints
    delays.seconds = {(member, LOGIN): math.inf}
    delays.while_waiting = [lambda: None, lambda: etcd.read(peer)]

    assert etcd.read(member).is_linearizable


def test_a_token_and_a_leader_prove_no_quorum(endpoints, etcd, delays):
    member, peer = endpoints
    delays.seconds = {(member, LOGIN): math.inf, (member, QUORUM_READ): math.inf}
    etcd.read(peer)

    status = etcd.read(member)

    assert status.leader_id is not None
    assert not status.is_linearizable
    assert delays.waited_s == 2 + 5


def test_if_no_member_processes_a_login_the_read_fails_after_two_attempts(endpoints, etcd, delays):
    member, _ = endpoints
    delays.seconds = {(member, LOGIN): math.inf}

    assert not etcd.read(member).is_linearizable
    assert delays.waited_s == 2 + 5


def test_a_member_that_waits_in_vain_for_a_borrowed_token_gets_its_second_login(endpoints, delays):
    member, _ = endpoints
    delays.seconds = {(member, LOGIN): 3}
    login = Login(lambda: ROOT)
    login.renew("a member of another cluster", lambda _user: FOREIGN_TOKEN)

    with EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT, login=login) as etcd:
        status = etcd.read(member)

    assert (status.error, status.is_linearizable) == ("", True)
    assert delays.waited_s == 2 + 2 + 3

"""The manual's Python client against real etcd: a late or lost response never applies a transaction twice.

``make clients`` checks its other calls.
"""

import importlib
import json
import socket
import socketserver
import subprocess
import sys
import threading
from contextlib import closing, suppress
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from etcd_aws_cluster.certificates.ca import member
from lab.paths import ROOT
from tests.support.pki import Pki
from tests.support.real_etcd import V3, WAIT_S, RealEtcd, find_binary

pytestmark = pytest.mark.real_etcd

FUNCTION = ROOT / "examples/shop/function"
BALANCE = "/shop/balance"


class Relay(socketserver.ThreadingTCPServer):
    """Passes all requests to etcd. Once ``fails_when`` returns true, one connection gets no further response.

    Attributes:
        is_late: That connection stays open until the client gives up. Otherwise it is closed.
    """

    daemon_threads = True

    def __init__(self, endpoint):
        url = urlsplit(endpoint)
        super().__init__((url.hostname, 0), RelayedConnection)
        self.member_address = (url.hostname, url.port)
        self.endpoint = f"https://{url.hostname}:{self.server_address[1]}"
        self.fails_when = None
        self.is_late = False
        self.failures = 0


class RelayedConnection(socketserver.BaseRequestHandler):
    """One client's connection to the relay."""

    def handle(self):
        with suppress(OSError), socket.create_connection(self.server.member_address) as etcd:
            requests = threading.Thread(target=self._pass_requests, args=[etcd], daemon=True)
            requests.start()
            while data := etcd.recv(65_536):
                if (fails := self.server.fails_when) and fails():
                    self.server.fails_when = None
                    self.server.failures += 1
                    break
                self.request.sendall(data)

            if self.server.is_late:
                requests.join()
            self.request.shutdown(socket.SHUT_RDWR)

    def _pass_requests(self, etcd):
        with suppress(OSError):
            while data := self.request.recv(65_536):
                etcd.sendall(data)
            etcd.shutdown(socket.SHUT_RDWR)


@pytest.fixture(scope="module")
def etcd_client(tmp_path_factory):
    """The example's module, with the packages that it pins."""
    packages = tmp_path_factory.mktemp("packages")
    install = [sys.executable, "-m", "uv", "pip", "install", "--quiet", "--target", packages]
    subprocess.run([*install, "--requirement", FUNCTION / "requirements.txt"], check=True)

    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(packages)
        patch.syspath_prepend(FUNCTION)
        patch.setattr(sys, "dont_write_bytecode", True)
        patch.setenv("AWS_DEFAULT_REGION", "eu-west-1")
        patch.setenv("no_grpc_proxy", "127.0.0.0/8")
        yield importlib.import_module("etcd_client")


@pytest.fixture(scope="module")
def secret(tmp_path_factory):
    """A client's secret for a cluster of one."""
    directory = tmp_path_factory.mktemp("etcd")
    pki = Pki(directory / "pki")
    with closing(RealEtcd(find_binary(V3[-1]), directory, tls=pki.member_flags)) as hosts:
        hosts.form(["a"])
        yield {"endpoint": hosts.endpoint("a"), **credentials_from(pki)}


def credentials_from(pki):
    certificate, key = pki.files("shop", member("i-0b", "127.0.0.1"))
    files = {"ca": pki.directory / "ca.pem", "cert": certificate, "key": key}
    return {name: Path(file).read_text() for name, file in files.items()}


@pytest.fixture
def relay(secret):
    with Relay(secret["endpoint"]) as relay:
        threading.Thread(target=relay.serve_forever, args=[0.01], daemon=True).start()
        yield relay
        relay.shutdown()


@pytest.fixture
def connect(etcd_client, secret):
    """Return a function that makes an ``Etcd``. By default it is so patient that only the relay makes requests fail."""
    connections = []

    def connect(endpoint, *, is_patient=True, credentials=secret):
        class Etcd(etcd_client.Etcd):
            def _connect(self):
                client = super()._connect()
                if is_patient:
                    client.timeout = WAIT_S
                return client

        etcd = Etcd("shop")
        response = {"SecretString": json.dumps(credentials | {"endpoint": endpoint})}
        etcd._secrets = SimpleNamespace(get_secret_value=lambda **_: response)
        connections.append(etcd)
        return etcd

    yield connect
    for etcd in connections:
        etcd.close()


@pytest.fixture
def etcd(connect, relay):
    return connect(relay.endpoint)


@pytest.fixture
def direct(connect, secret):
    """The library's client without the relay. The balance is 100, in its first version."""
    etcd = connect(secret["endpoint"])
    etcd.run(lambda client: client.delete_prefix("/shop/"))  # waits until etcd has started
    client = etcd.run(lambda client: client)
    client.put(BALANCE, "100")
    return client


def value_and_version(client, key=BALANCE):
    value, metadata = client.get(key)
    return value, metadata.version if metadata else 0


def lose_response_to_write(relay, direct, key=BALANCE):
    before = value_and_version(direct, key)
    relay.fails_when = lambda: value_and_version(direct, key) != before


def lose_next_response(relay):
    relay.fails_when = lambda: True


def withdraw(client):
    while True:
        balance, _ = client.get(BALANCE)
        if client.replace(BALANCE, balance, str(int(balance) - 10)):
            return True


def test_a_withdrawal_whose_response_is_late_is_applied_once(etcd_client, connect, relay, direct):
    relay.is_late = True
    lose_response_to_write(relay, direct)

    with pytest.raises(etcd_client.UnknownOutcomeError, match="DEADLINE_EXCEEDED"):
        connect(relay.endpoint, is_patient=False).run(withdraw)

    assert value_and_version(direct) == (b"90", 2)


def put_90(client):
    return [client.transactions.put(BALANCE, "90")]


WRITES = {
    "compare and swap": withdraw,
    "no condition": lambda client: client.transaction([], put_90(client), []),
    "the failure branch": lambda client: client.transaction(
        [client.transactions.version(BALANCE) == 0], [], put_90(client)
    ),
    "nested": lambda client: client.transaction([], [client.transactions.txn([], put_90(client), [])], []),
    "skipped in a retry": lambda client: client.get(BALANCE)[0] == b"100" and withdraw(client),
}


@pytest.mark.parametrize("kind", WRITES)
def test_no_transaction_that_may_have_written_is_repeated(etcd_client, etcd, relay, direct, kind):
    lose_response_to_write(relay, direct)

    with pytest.raises(etcd_client.UnknownOutcomeError):
        etcd.run(WRITES[kind])

    assert value_and_version(direct) == (b"90", 2)
    assert etcd.run(withdraw), "the next operation reconnects"


@pytest.mark.parametrize("may_repeat", [False, True])
@pytest.mark.parametrize("is_nested", [False, True])
def test_the_writes_of_a_generator_are_not_dropped(etcd, direct, is_nested, may_repeat):
    def operation(client):
        writes = iter(put_90(client))
        if is_nested:
            writes = iter([client.transactions.txn([], writes, [])])
        return client.transaction([], writes, [], may_repeat=may_repeat)

    assert etcd.run(operation)[0]
    assert value_and_version(direct) == (b"90", 2)


@pytest.mark.parametrize("has_read", [False, True])
def test_a_denied_transaction_is_repeated_unless_it_also_reads(etcd_client, connect, tmp_path, has_read):
    """Before etcd 3.7, the other members apply the write if only the read is denied."""
    pki = Pki(tmp_path / "pki")
    with closing(RealEtcd(find_binary(V3[-1]), tmp_path, tls=pki.member_flags)) as hosts:
        hosts.form(["a"])
        etcd = connect(hosts.endpoint("a"), credentials=credentials_from(pki))
        etcd.run(lambda client: client.put(BALANCE, "100"))  # waits until etcd has started
        etcd.run(enable_authentication)

        def operation(client):
            reads = [client.transactions.get(BALANCE)] if has_read else []
            return client.transaction([], [*put_90(client), *reads], [])

        with pytest.raises(ConnectionError, match="PERMISSION_DENIED") as failure:
            etcd.run(operation, retry_for_s=0)

    assert isinstance(failure.value, etcd_client.UnknownOutcomeError) is has_read


def enable_authentication(client):
    """Only root has permissions afterwards."""
    messages = importlib.import_module("pyetcd").etcdrpc
    client.authstub.UserAdd(messages.AuthUserAddRequest(name="root", password="root"), WAIT_S)
    client.authstub.UserGrantRole(messages.AuthUserGrantRoleRequest(user="root", role="root"), WAIT_S)
    client.authstub.AuthEnable(messages.AuthEnableRequest(), WAIT_S)


def test_a_deposit_that_restores_the_old_value_does_not_cause_a_second_withdrawal(etcd_client, etcd, relay, direct):
    relay.fails_when = lambda: direct.replace(BALANCE, "90", "100")

    with pytest.raises(etcd_client.UnknownOutcomeError):
        etcd.run(withdraw)

    assert value_and_version(direct) == (b"100", 3)


def test_put_if_not_exists_does_not_deny_that_it_has_written(etcd_client, etcd, relay, direct):
    lose_response_to_write(relay, direct, "/shop/new")

    with pytest.raises(etcd_client.UnknownOutcomeError):
        etcd.run(lambda client: client.put_if_not_exists("/shop/new", "mine"))


@pytest.mark.parametrize("inner_call", ["run", "hold_lock", "run of another Etcd"])
def test_a_failure_after_an_inner_transaction_does_not_repeat_it(etcd_client, connect, relay, direct, inner_call):
    etcd = connect(relay.endpoint)

    def operation(client):
        if inner_call == "hold_lock":
            with etcd.hold_lock("/shop/lock"):
                withdraw(client)
        elif inner_call == "run":
            etcd.run(withdraw)
        else:
            connect(relay.endpoint).run(withdraw)
        relay.fails_when = lambda: direct.get("/shop/receipt")[0]
        client.put("/shop/receipt", "10")

    with pytest.raises(etcd_client.UnknownOutcomeError):
        etcd.run(operation)

    assert value_and_version(direct) == (b"90", 2)


def test_a_failed_inner_read_repeats_the_outer_operation(etcd, relay, direct):
    def operation(client):
        if not relay.failures:
            lose_next_response(relay)
        balance, _ = etcd.run(lambda client: client.get(BALANCE))
        return client.replace(BALANCE, balance, "90")

    assert etcd.run(operation)
    assert (relay.failures, value_and_version(direct)) == (1, (b"90", 2))


def test_a_member_that_failed_before_the_transaction_does_not_make_its_outcome_unknown(etcd, relay, direct):
    """This is the manual's example of a lock."""
    with etcd.hold_lock("/shop/lock", ttl_s=3600) as lock:
        lose_next_response(relay)
        is_confirmed, _ = etcd.run(lambda client: client.transaction([lock.guard], put_90(client), []))

    assert is_confirmed
    assert (relay.failures, value_and_version(direct)) == (1, (b"90", 2))


WITHOUT_EFFECT = {
    "only reads": lambda client: client.transaction([], [client.transactions.get(BALANCE)], []),
    "a failed comparison": lambda client: client.replace(BALANCE, "0", "1"),
    "may_repeat": lambda client: client.transaction([], put_90(client), [], may_repeat=True),
}


@pytest.mark.parametrize("kind", WITHOUT_EFFECT)
def test_a_plain_put_is_repeated_after_a_transaction_that_is_safe_to_repeat(etcd, relay, direct, kind):
    def operation(client):
        WITHOUT_EFFECT[kind](client)
        client.put("/shop/receipt", "10")

    lose_response_to_write(relay, direct, "/shop/receipt")
    etcd.run(operation)

    assert value_and_version(direct, "/shop/receipt") == (b"10", 2)


def test_a_lock_is_acquired_although_the_response_was_lost(etcd, relay, direct):
    lose_response_to_write(relay, direct, "/shop/lock")

    with etcd.hold_lock("/shop/lock", wait_s=0) as lock:
        assert direct.get("/shop/lock")[1].lease_id == lock.id
    assert relay.failures == 1


def test_the_manuals_function_survives_a_lost_response_to_its_transaction(etcd, relay, direct, monkeypatch):
    monkeypatch.setenv("ETCD_SECRET", "shop")
    handler = importlib.import_module("handler")
    monkeypatch.delitem(sys.modules, "handler")
    monkeypatch.setattr(handler, "etcd", etcd)
    relay.fails_when = lambda: direct.get("/shop/state")[0] == b"open"

    assert handler.handle({}, None) == {"read": "opening", "watched": "open"}
    assert relay.failures == 1


def test_the_librarys_lock_is_refused(direct):
    with pytest.raises(NotImplementedError, match="hold_lock"):
        direct.lock("sales")

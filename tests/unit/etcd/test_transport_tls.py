"""TLS: which servers the client trusts, and what its errors say."""

import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from pathlib import Path

import pytest

from etcd_aws_cluster.certificates.ca import member, pem
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.pki import Pki
from tests.support.scripted_server import http

VERSION = http(200, b'{"etcdserver":"3.5.1","etcdcluster":"3.5.0"}')


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    return Pki(tmp_path)


def a_client(tls: Callable[[], ssl.SSLContext], patience_s: float = 30.0) -> EtcdClient:
    patience = timedelta(seconds=patience_s)
    return EtcdClient(connect_timeout=patience, read_timeout=patience, tls=tls)


def server_context(pki: Pki, address: str = "127.0.0.1") -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=pem(pki.ca.certificate))
    context.load_cert_chain(*pki.files("server", member("i-0a", address)))
    context.verify_mode = ssl.CERT_REQUIRED
    return context


@contextmanager
def listening(behave: Callable[[socket.socket], None]) -> Iterator[str]:
    """Handle each connection with ``behave``."""
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def accept() -> None:
            with suppress(OSError):
                while True:
                    connection, _ = listener.accept()
                    with connection, suppress(OSError):
                        behave(connection)

        thread = threading.Thread(target=accept)
        thread.start()
        try:
            yield f"https://127.0.0.1:{listener.getsockname()[1]}"
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def over_tls(context: ssl.SSLContext, *answers: bytes) -> Callable[[socket.socket], None]:
    """Answer each request on one connection, then close it."""

    def behave(connection: socket.socket) -> None:
        with context.wrap_socket(connection, server_side=True) as secured:
            for answer in answers:
                secured.recv(65536)
                secured.sendall(answer)
            secured.recv(65536)

    return behave


def wait_for_the_client(connection: socket.socket) -> None:
    """Say nothing until the client has given up."""
    while connection.recv(65536):
        pass


@pytest.mark.parametrize(
    ("behave", "problem"),
    [
        (wait_for_the_client, "TimeoutError"),
        (lambda connection: connection.recv(65536), "EOF"),
        (lambda connection: connection.sendall(VERSION), "SSLError"),
    ],
    ids=["silent", "closing", "speaking http"],
)
def test_a_failed_handshake_is_reported_with_its_reason(
    pki: Pki, behave: Callable[[socket.socket], None], problem: str
) -> None:
    patience_s = 0.3 if behave is wait_for_the_client else 30.0
    with listening(behave) as endpoint, a_client(pki.controller_tls(), patience_s) as client:
        assert problem in client.read(endpoint).error


def test_system_cas_are_not_trusted_if_the_cluster_has_its_own(pki: Pki, monkeypatch: pytest.MonkeyPatch) -> None:
    other = Pki(pki.directory / "other")
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(other.directory / "ca.pem"))
    monkeypatch.setenv("SSL_CERT_FILE", str(other.directory / "ca.pem"))
    with listening(over_tls(server_context(other), VERSION)) as endpoint, a_client(pki.controller_tls()) as client:
        assert "SSLCertVerificationError" in client.read(endpoint).error


def test_the_expiry_of_the_servers_certificate_is_reported(pki: Pki) -> None:
    status = http(500, b"{}")
    with (
        listening(over_tls(server_context(pki), VERSION, status)) as endpoint,
        a_client(pki.controller_tls()) as client,
    ):
        reading = client.read(endpoint)
    assert reading.error != ""
    assert reading.certificate_ends_at is not None


def test_getting_a_certificate_does_not_count_against_the_timeout_for_etcd(pki: Pki) -> None:
    """It comes from AWS. The time limit is for the thread that waits for etcd."""
    threads = []

    def identity() -> ssl.SSLContext:
        threads.append(threading.current_thread())
        return pki.controller_tls()()

    with listening(over_tls(server_context(pki), VERSION)) as endpoint, a_client(identity) as client:
        client.versions(endpoint)
    assert threads == [threading.current_thread()]


def test_a_controller_without_a_certificate_reports_the_reason() -> None:
    def none() -> ssl.SSLContext:
        raise AwsError("GetSecretValue failed: AccessDeniedException")

    with listening(wait_for_the_client) as endpoint, a_client(none) as client:
        problem = client.read(endpoint).error
        assert client.lacks_credentials
    assert not client.lacks_credentials
    assert "the controller has no certificate: GetSecretValue failed: AccessDeniedException" in problem

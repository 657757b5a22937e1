"""The client reports how a member failed to respond."""

import socket
from datetime import timedelta
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.etcd.client import EtcdClient

TIMEOUT = timedelta(seconds=0.3)


@pytest.fixture
def port():
    """A port that is bound, and refuses connections until the test calls ``listen``."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


def symptom_at(port, scheme="https", **options):
    with EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT, **options) as etcd:
        return etcd.read(f"{scheme}://127.0.0.1:{port.getsockname()[1]}").symptom


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_server_that_accepts_no_more_connections_hangs(port, scheme):
    port.listen()
    assert symptom_at(port, scheme) is Symptom.HANGS


def test_a_closed_port_is_refused(port):
    assert symptom_at(port, "http") is Symptom.REFUSED


def test_a_connection_that_never_opens_is_unreachable(port, monkeypatch):
    monkeypatch.setattr("urllib3.util.connection.create_connection", Mock(side_effect=TimeoutError("timed out")))
    assert symptom_at(port, "http") is Symptom.UNREACHABLE


def test_a_signer_that_fails_is_not_blamed_on_the_member(port):
    assert symptom_at(port, tls=Mock(side_effect=AwsError("throttled"))) is Symptom.NO_CREDENTIALS

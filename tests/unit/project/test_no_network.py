"""Tests reach this machine and nothing else. These tests connect only to their own servers, even if the guard fails."""

import socket
from ipaddress import ip_network

import pytest
from pytest_socket import SocketConnectBlockedError


def test_only_loopback_addresses_are_allowed(pytestconfig):
    allowed_hosts = pytestconfig.getoption("--allow-hosts").split(",")

    assert [host for host in allowed_hosts if not ip_network(host).is_loopback] == []


@pytest.mark.allow_hosts(["127.0.0.2"])
def test_a_connection_to_an_address_that_is_not_allowed_fails_the_test_that_makes_it():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.socket() as client,
        pytest.warns(UserWarning, match=r"127\.0\.0\.1"),
        pytest.raises(SocketConnectBlockedError),
    ):
        client.connect(server.getsockname())


def test_a_connection_to_loopback_is_let_through():
    with socket.create_server(("127.0.0.2", 0)) as server, socket.create_connection(server.getsockname()) as client:
        assert client.getpeername() == server.getsockname()

"""Slow, broken and foreign servers: each call returns in time, with an error that says what was wrong."""

import json
import socket
import struct
from datetime import timedelta
from itertools import count

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import MemberId
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.scripted_server import ConnectionHandler, http, ok, serving, serving_paths
from tests.unit.etcd import recorded as r


def drip(start: bytes, piece: bytes) -> ConnectionHandler:
    """Send ``start``, then pieces for ever, each well within the read timeout."""

    def behave(connection: socket.socket) -> None:
        connection.sendall(start)
        for _ in count():
            connection.sendall(piece)
            if stopped(connection):
                return

    return behave


def stopped(connection: socket.socket) -> bool:
    """Wait a moment; say whether the client has gone."""
    connection.settimeout(0.05)
    try:
        return connection.recv(1) == b""
    except TimeoutError:
        return False


def endless(start: bytes) -> ConnectionHandler:
    """Send as fast as the client reads."""

    def behave(connection: socket.socket) -> None:
        connection.sendall(start)
        while True:
            connection.sendall(b" " * 65536)

    return behave


def reset_in(start: bytes) -> ConnectionHandler:
    """Send a part, then reset the connection."""

    def behave(connection: socket.socket) -> None:
        connection.sendall(start)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()

    return behave


def silent(connection: socket.socket) -> None:
    """Accept, read the request, and say nothing."""
    connection.settimeout(5)
    connection.recv(1)


def close(connection: socket.socket) -> None:
    """Hang up without a word."""


REDIRECT = http(307, b"", Location="http://127.0.0.1:1/elsewhere")
HALF = http(200, r.STATUS.encode())[:-40]
HEAD = b"HTTP/1.1 200 OK\r\n"

# Each is within the read timeout at any moment, and would never end.
SLOW: dict[str, ConnectionHandler | bytes] = {
    "body that drips": drip(HEAD + b"Content-Length: 100000\r\n\r\n", b" "),
    "chunks that drip": drip(HEAD + b"Transfer-Encoding: chunked\r\n\r\n", b"1\r\n \r\n"),
    "chunk length that drips": drip(HEAD + b"Transfer-Encoding: chunked\r\n\r\n", b"0"),
    "status line that drips": drip(b"HTTP/1.1 200 ", b"O"),
    "headers that drip": drip(HEAD, b"X-A: b\r\n"),
    "header that drips": drip(HEAD + b"X-A: ", b"b"),
    "endless continue": drip(b"", b"HTTP/1.1 100 Continue\r\n\r\n"),
    "body cut short": HALF,
    "silence": silent,
}
WRONG: dict[str, ConnectionHandler | bytes] = {
    "redirect": REDIRECT,
    "redirect with an endless body": endless(HEAD.replace(b"200 OK", b"302 Found") + b"Location: http://[\r\n\r\n"),
    "endless body": endless(HEAD + b"\r\n"),
    "huge body": ok(" " * 1_100_000 + r.STATUS),
    "compressed body": http(200, b"\x1f\x8b\x08\x00", Content_Encoding="gzip"),
    "reset in the body": reset_in(HALF),
    "hang-up": close,
    "not HTTP": drip(b"SSH-2.0-OpenSSH_9.6\r\n", b""),
    "text": ok("etcd says hello"),
    "empty body": ok(""),
    "not UTF-8": http(200, b'{"a":"\xff\xfe"}'),
    "nested without end": ok("[" * 100_000),
    "number without end": ok('{"header":' + "1" * 10_000 + "}"),
    "500 with text": http(500, b"Internal Server Error"),
    "500 with JSON that is not etcd's": http(500, b'{"code":{"a":1},"message":["x"]}'),
    "503 with a list": http(503, b"[]"),
    "404": http(404, b"404 page not found\n"),
    "204": b"HTTP/1.1 204 No Content\r\n\r\n",
}


def answers(release: str, **changed: ConnectionHandler | bytes) -> dict[str, ConnectionHandler | bytes]:
    """Return the answers of an etcd of this release, some of them changed."""
    return {
        "version": ok(f'{{"etcdserver":"{release}","etcdcluster":"{release}"}}'),
        "status": ok(r.STATUS),
        "list": ok(r.MEMBERS),
        "v2_self": ok(r.V2_SELF),
        "v2_leader": ok(r.V2_LEADER),
        "v2_keys": http(200, b"{}", X_Raft_Index="41"),
        "v2_members": http(200, r.V2_MEMBERS.encode(), X_Etcd_Cluster_Id=r.V2_CLUSTER_ID),
        **changed,
    }


def impatient_client() -> EtcdClient:
    """Return a client that waits 0.4 s between bytes, and 1.2 s for a whole answer."""
    return EtcdClient(connect_timeout=timedelta(seconds=0.4), read_timeout=timedelta(seconds=0.4))


@pytest.mark.parametrize("answer", SLOW.values(), ids=SLOW.keys())
def test_a_slow_response_is_an_error(answer: ConnectionHandler | bytes) -> None:
    with serving(**answers("3.5.1", list=answer, remove=answer)) as server:
        with impatient_client() as client:
            reading = client.read(server.endpoint)
        with impatient_client() as client, pytest.raises(EtcdError) as error:
            client.remove_member(server.endpoint, MemberId(12345))

    assert reading.error != ""
    assert reading.members is None
    assert error.value.message == ""


def test_nothing_is_sent_to_a_server_that_is_still_sending_its_previous_response() -> None:
    """Otherwise each request would leave one more thread behind."""
    with serving(status=SLOW["headers that drip"]) as server, impatient_client() as client:
        while "no complete response within 1.2 s" not in client.read(server.endpoint).error:
            pass  # on a busy machine, other answers can be late too
        connections = server.connections
        client.close()

        assert "an earlier request" in client.read(server.endpoint).error
        assert server.connections == connections


@pytest.mark.parametrize("answer", [silent, SLOW["headers that drip"]], ids=["silence", "drip"])
def test_a_timeout_is_marked_because_the_change_may_still_happen(answer: ConnectionHandler) -> None:
    with serving(remove=answer) as server, impatient_client() as client, pytest.raises(EtcdError) as error:
        client.remove_member(server.endpoint, MemberId(12345))

    assert error.value.timed_out


def test_other_errors_are_not_marked_as_timeouts(client: EtcdClient) -> None:
    with serving(remove=close, promote=http(404, b"")) as server:
        with pytest.raises(EtcdError) as hang_up:
            client.remove_member(server.endpoint, MemberId(12345))
        with pytest.raises(EtcdError) as not_found:
            client.promote_member(server.endpoint, MemberId(12345))
    with pytest.raises(EtcdError, match="ConnectionRefusedError") as refused:
        client.add_member(server.endpoint, "http://127.0.0.1:2380", as_learner=True)

    assert not any(error.value.timed_out for error in (hang_up, not_found, refused))


@pytest.mark.parametrize("answer", WRONG.values(), ids=WRONG.keys())
def test_an_invalid_response_is_an_error(client: EtcdClient, answer: ConnectionHandler | bytes) -> None:
    for place in ("version", "status", "list"):
        with serving(**answers("3.5.1", **{place: answer})) as server:
            reading = client.read(server.endpoint)
        assert reading.error != ""
        assert reading.members is None
        assert reading.cluster_id == (r.CLUSTER_ID if place == "list" else None)
    for place in ("v2_self", "v2_members", "v2_leader"):
        with serving(**answers("2.3.8", **{place: answer})) as server:
            reading = client.read(server.endpoint)
        assert reading.error != ""
        assert reading.members is None
    with serving(remove=answer) as server, pytest.raises(EtcdError):
        client.remove_member(server.endpoint, MemberId(12345))


def test_nothing_is_sent_to_a_server_that_does_not_report_its_version(client: EtcdClient) -> None:
    with serving(version=ok("hello"), remove=ok("{}")) as server, pytest.raises(EtcdError):
        client.remove_member(server.endpoint, MemberId(12345))

    assert server.bodies_sent_to("/v3/cluster/member/remove") == []


def test_a_redirect_is_not_followed(client: EtcdClient) -> None:
    with serving_paths({}) as elsewhere:
        redirect = http(307, b"", Location=f"{elsewhere.endpoint}/version")
        with serving(version=redirect) as server:
            reading = client.read(server.endpoint)

    assert "307" in reading.error
    assert elsewhere.requests == []


@pytest.mark.parametrize("endpoint", ["http://[::1", "ftp://127.0.0.1", "127.0.0.1:2379", "http://", "http://a b"])
def test_an_endpoint_that_is_not_a_url_is_an_error(client: EtcdClient, endpoint: str) -> None:
    assert client.read(endpoint).error != ""
    with pytest.raises(EtcdError):
        client.add_member(endpoint, "http://127.0.0.1:2380", as_learner=False)


@pytest.mark.parametrize("members", [None, 3, [], [1], [{"name": "n1"}], [{"ID": "425a8a6a3470190f", "peerURLs": []}]])
def test_a_malformed_member_list_is_an_error(client: EtcdClient, members: object) -> None:
    listed = json.dumps({**json.loads(r.MEMBERS), "members": members})
    with serving(status=ok(r.STATUS), list=ok(listed)) as server:
        reading = client.read(server.endpoint)

    assert reading.members is None
    assert "not from etcd" in reading.error
    assert reading.member_id == r.N1


@pytest.mark.parametrize("version", ["", "3", "three", "4.0.0", "1.9.9"])
def test_an_unknown_version_is_an_error(client: EtcdClient, version: str) -> None:
    with serving(**answers(version)) as server:
        assert client.read(server.endpoint).error != ""


@pytest.mark.parametrize("place", ["range", "list"])
def test_a_change_of_member_at_an_endpoint_during_a_read_is_an_error(client: EtcdClient, place: str) -> None:
    other = r.MEMBERS.replace(str(r.CLUSTER_ID), "99")
    answers = {"range": ok(r.RANGE), "list": ok(r.MEMBERS), place: ok(other)}
    with serving(version=ok(r.VERSION_3_4), status=ok(r.STATUS_3_4), **answers) as server:
        reading = client.read(server.endpoint)

    assert reading.members is None
    assert "a different member" in reading.error

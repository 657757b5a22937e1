"""The lab's network links between members, which a test can cut and restore."""

import gc
import itertools
import os
import socket
from collections.abc import Iterator

import pytest

from lab.hosts.links import Links

QUIET_S = 0.2
ANSWER_S = 60.0
ADDRESSES = (f"127.63.{os.getpid() % 256}.{n}" for n in itertools.count(1))
PORT = 2380


class Linked:
    """A connection from instance ``a``, which is this process, to instance ``b``, through their link."""

    def __init__(self) -> None:
        self.links = Links()
        self.links.runs("a", os.getpid())
        self.address = next(ADDRESSES)
        self.behind = self.links.open("b", f"http://{self.address}:{PORT}")
        self.server = socket.create_server((self.address, int(self.behind.rpartition(":")[2])))
        self.server.settimeout(ANSWER_S)

    def connect(self) -> socket.socket:
        """The end of ``a``."""
        return socket.create_connection((self.address, PORT), timeout=ANSWER_S)

    def accept(self) -> socket.socket:
        """The end of ``b``."""
        connection, _ = self.server.accept()
        connection.settimeout(ANSWER_S)
        return connection


@pytest.fixture
def linked() -> Iterator[Linked]:
    made = Linked()
    with made.server:
        yield made
    made.links.close("b")


def is_quiet(connection: socket.socket) -> bool:
    """Whether nothing comes for a while: no byte, no end, no reset."""
    connection.settimeout(QUIET_S)
    try:
        connection.recv(1)
    except TimeoutError:
        return True
    finally:
        connection.settimeout(ANSWER_S)
    return False


def test_a_half_closed_connection_still_carries_the_other_way(linked: Linked) -> None:
    with linked.connect() as a, linked.accept() as b:
        a.shutdown(socket.SHUT_WR)
        assert b.recv(1) == b""
        gc.collect()  # asyncio itself holds such a connection by weak references only
        b.sendall(b"answer")
        assert a.recv(6) == b"answer"


def test_a_cut_link_holds_data_back_until_it_is_restored(linked: Linked) -> None:
    with linked.connect() as a, linked.accept() as b:
        linked.links.cut([("a", "b")])
        a.sendall(b"late")
        a.shutdown(socket.SHUT_WR)
        assert is_quiet(b)
        b.sendall(b"back")
        assert a.recv(4) == b"back"  # the other way is another link
        linked.links.cut([])
        assert b.recv(4) == b"late"
        assert b.recv(1) == b""


@pytest.mark.parametrize("cut", [("a", "b"), ("b", "a")])
def test_a_new_connection_over_a_cut_link_hangs_until_the_link_is_restored(
    linked: Linked, cut: tuple[str, str]
) -> None:
    linked.links.cut([cut])
    with linked.connect() as a:
        a.sendall(b"hello")
        assert is_quiet(a)
        linked.links.cut([])
        with linked.accept() as b:
            assert b.recv(5) == b"hello"


def test_where_no_etcd_listens_the_connection_is_reset(linked: Linked) -> None:
    linked.server.close()
    with pytest.raises(ConnectionResetError), linked.connect() as a:
        a.recv(1)


def test_a_rejected_link_resets_its_open_and_its_new_connections_until_it_is_restored(linked: Linked) -> None:
    with linked.connect() as a, linked.accept() as b:
        a.sendall(b"hello")
        assert b.recv(5) == b"hello"
        linked.links.reject([("b", "a")])  # b has opened no connection
        assert is_quiet(a)

        linked.links.reject([("a", "b")])
        for end in (a, b):
            with pytest.raises(ConnectionResetError):
                end.recv(1)

    with pytest.raises(ConnectionResetError), linked.connect() as a:
        a.recv(1)

    linked.links.reject([])
    with linked.connect() as a:
        assert is_quiet(a)

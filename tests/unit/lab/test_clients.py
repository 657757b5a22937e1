"""The lab's client writes where etcd's own client would."""

import json
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from lab.client_tls import ClientTls
from lab.clients import Clients
from lab.kv import Kv


class Member(ThreadingHTTPServer):
    """Answers as one etcd does.

    Args:
        is_learner: a learner takes no writes.
        drops: how many of the first writes fail, as in a leadership transfer.
        token: it requires a login, and issues this token.
    """

    def __init__(self, *, is_learner: bool = False, drops: int = 0, token: str | None = None) -> None:
        self.token = token
        self.received_tokens: list[str | None] = []
        self.is_learner = is_learner
        self.drops = drops
        self.writes = 0
        super().__init__(("127.0.0.1", 0), Handler)

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_address[1]}"


class Handler(BaseHTTPRequestHandler):
    """Takes writes and tells the status, whatever is asked."""

    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        member = self.server
        assert isinstance(member, Member)
        self.rfile.read(int(self.headers["Content-Length"]))
        status, answer = 200, dict[str, object](header={"revision": "7"})
        member.received_tokens.append(self.headers["Authorization"])
        if self.path == "/v3/auth/authenticate":
            answer["token"] = member.token
        elif self.headers["Authorization"] != member.token:
            status, answer = 400, {"message": "etcdserver: user name is empty"}
        elif self.path == "/v3/maintenance/status":
            answer |= dict[str, object](isLearner=True) if member.is_learner else {}
        else:
            member.writes += 1
            status = 500 if member.is_learner or member.writes <= member.drops else 200
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Say nothing."""


@contextmanager
def serving(*members: Member) -> Iterator[None]:
    threads = [threading.Thread(target=member.serve_forever, args=(0.01,)) for member in members]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        for member, thread in zip(members, threads, strict=True):
            member.shutdown()
            member.server_close()
            thread.join()


def write_until(clients: Clients, count: int) -> None:
    """Let them write until so many writes were acknowledged."""
    enough = threading.Event()
    with clients:
        while len(clients.history.writes) < count:
            enough.wait(0.01)


def test_writes_go_to_all_voters_in_turn_and_to_no_learner_or_host_that_is_off() -> None:
    one, two, learner = Member(), Member(), Member(is_learner=True)
    with socket.socket() as closed, serving(one, two, learner):
        closed.bind(("127.0.0.1", 0))  # reserves the port without listening
        off = f"http://127.0.0.1:{closed.getsockname()[1]}"
        clients = Clients(lambda: [off, one.url, learner.url, two.url], pause_s=0.0)
        write_until(clients, 10)
    assert one.writes
    assert two.writes
    assert learner.writes == 0
    assert clients.history.failures == 0


def test_a_write_that_one_member_drops_is_written_again_by_the_next() -> None:
    one, two = Member(drops=1), Member(drops=1)
    with serving(one, two):
        clients = Clients(lambda: [one.url, two.url], pause_s=0.0)
        write_until(clients, 4)
    assert clients.history.writes[0].attempts > 1
    assert sum(each.attempts - 1 for each in clients.history.writes) == clients.history.failures


def test_a_member_of_a_restored_cluster_gets_no_token_of_the_earlier_cluster(tmp_path):
    # etcd would not respond to it: a simple token contains a raft index that the new cluster has not reached.
    earlier, restored = Member(token="earlier.900"), Member(token="restored.9")
    with serving(earlier, restored), Kv(ClientTls("", dict, tmp_path, lambda: "password")) as kv:
        kv.put(earlier.url, "key", "value")
        kv.put(restored.url, "key", "value")
    assert restored.writes == 1
    assert set(restored.received_tokens) == {None, restored.token}

"""A server on 127.0.0.1 that sends exactly the bytes that a test gives it, whether or not they are valid HTTP."""

import json
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import BinaryIO

ConnectionHandler = Callable[[socket.socket], None]
"""Takes over a connection after its request was read. The connection is closed when the handler returns."""
Script = ConnectionHandler | bytes | list[bytes]
"""A handler, the response to every request, or the responses to successive requests."""

_VERSION_3_5 = '{"etcdserver":"3.5.1","etcdcluster":"3.5.0"}'
_ETCD_PATHS = {
    "version": "/version",
    "status": "/v3/maintenance/status",
    "list": "/v3/cluster/member/list",
    "range": "/v3/kv/range",
    "add": "/v3/cluster/member/add",
    "promote": "/v3/cluster/member/promote",
    "remove": "/v3/cluster/member/remove",
    "transfer": "/v3/maintenance/transfer-leadership",
    "login": "/v3/auth/authenticate",
    "v2_self": "/v2/stats/self",
    "v2_keys": "/v2/keys/?quorum=true",
    "v2_members": "/v2/members",
    "v2_leader": "/v2/members/leader",
    "v2_member": "/v2/members/3039",
}


@dataclass
class ScriptedServer:
    """Responds to each request by its path, and records it.

    Attributes:
        responses: The script for each path. Other paths get the same 404 as from etcd.
        requests: The method, path and body of each request, in order.
        authorizations: The Authorization header of each request, or an empty string if it had none.
        connections: The number of accepted connections.
    """

    responses: dict[str, Script]
    endpoint: str = ""
    requests: list[tuple[str, str, bytes]] = field(default_factory=list)
    authorizations: list[str] = field(default_factory=list)
    connections: int = 0

    def bodies_sent_to(self, path: str) -> list[object]:
        """Return the decoded JSON bodies of all requests for a path."""
        return [json.loads(body or b"null") for _, request_path, body in self.requests if request_path == path]

    def handle(self, connection: socket.socket) -> None:
        """Serve the requests on one connection."""
        with suppress(OSError), connection, connection.makefile("rb") as stream:
            while request_line := stream.readline():
                method, path, _ = request_line.decode().split(" ", 2)
                headers = _read_headers(stream)
                body = stream.read(int(headers.get("content-length", 0)))
                self.requests.append((method, path, body))
                self.authorizations.append(headers.get("authorization", ""))

                script = self.responses.get(path, http(404, b"404 page not found\n"))
                if callable(script):
                    script(connection)
                    return
                response = script.pop(0) if isinstance(script, list) else script
                connection.sendall(response)


def http(status: int, body: bytes, **headers: str) -> bytes:
    """Return a whole HTTP response. Underscores in the names of headers become dashes."""
    lines = [f"HTTP/1.1 {status} whatever", f"Content-Length: {len(body)}"]
    lines += [f"{name.replace('_', '-')}: {value}" for name, value in headers.items()]
    return "\r\n".join([*lines, "", ""]).encode() + body


def ok(body: str) -> bytes:
    """Return a response with the status 200."""
    return http(200, body.encode())


@contextmanager
def serving(**scripts: Script) -> Iterator[ScriptedServer]:
    """Serve etcd's paths by their short names, such as ``list``. Without ``version``, the server is etcd 3.5."""
    scripts.setdefault("version", ok(_VERSION_3_5))
    with serving_paths({_ETCD_PATHS[name]: script for name, script in scripts.items()}) as server:
        yield server


@contextmanager
def serving_paths(responses: dict[str, Script]) -> Iterator[ScriptedServer]:
    """Serve any paths, with a thread for each connection."""
    listener = socket.create_server(("127.0.0.1", 0))
    _, port = listener.getsockname()
    server = ScriptedServer(responses, endpoint=f"http://127.0.0.1:{port}")
    threads: dict[socket.socket, threading.Thread] = {}

    def accept_connections() -> None:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            server.connections += 1
            threads[connection] = threading.Thread(target=server.handle, args=(connection,))
            threads[connection].start()

    acceptor = threading.Thread(target=accept_connections)
    acceptor.start()
    try:
        yield server
    finally:
        _interrupt(listener)
        listener.close()
        acceptor.join()

        for connection in threads:
            _interrupt(connection)
        for thread in threads.values():
            thread.join()


def _read_headers(stream: BinaryIO) -> dict[str, str]:
    """Return a request's headers by their names in lower case."""
    headers = {}
    while line := stream.readline().strip():
        name, _, value = line.decode().partition(":")
        headers[name.lower()] = value.strip()
    return headers


def _interrupt(open_socket: socket.socket) -> None:
    """Wake the thread that is blocked on a socket. Closing the socket would not do that."""
    with suppress(OSError):
        open_socket.shutdown(socket.SHUT_RDWR)

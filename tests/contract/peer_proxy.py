"""A proxy between etcd members that can drop the leader's log entries, and still passes its heartbeats."""

import socket
import socketserver
import threading
from contextlib import suppress

_ENTRIES_STREAM = b"GET /raft/stream/msgapp/"
"""A member opens this stream to receive log entries. Heartbeats have another stream."""
_CHUNK_BYTES = 65_536


class PeerProxy(socketserver.ThreadingTCPServer):
    """Listens at a member's advertised peer port, and forwards to the port on which the member listens.

    Attributes:
        entry_streams: The open streams on which the member can send log entries.
        drops_entries: Once set, nothing arrives on those streams any more.
    """

    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, host: str, port: int, member_port: int) -> None:
        super().__init__((host, port), _PeerConnection)
        self.member_address = (host, member_port)
        self.entry_streams: set[_PeerConnection] = set()
        self.drops_entries = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        """Stop listening. Open connections end with the members."""
        self.shutdown()
        self.server_close()


class _PeerConnection(socketserver.BaseRequestHandler):
    server: PeerProxy
    _carries_entries = False

    def handle(self) -> None:
        with suppress(OSError), socket.create_connection(self.server.member_address) as member:
            threading.Thread(target=self._forward_requests, args=(member,), daemon=True).start()
            self._forward_responses(member)
        self.server.entry_streams.discard(self)

    @property
    def _is_dropped(self) -> bool:
        return self._carries_entries and self.server.drops_entries

    def _forward_requests(self, member: socket.socket) -> None:
        with suppress(OSError):
            while data := self.request.recv(_CHUNK_BYTES):
                self._carries_entries = data.startswith(_ENTRIES_STREAM)
                if not self._is_dropped:
                    member.sendall(data)

        # If the leader saw this stream end, it would send its entries on the stream for heartbeats.
        if not self._is_dropped:
            with suppress(OSError):
                member.shutdown(socket.SHUT_RDWR)

    def _forward_responses(self, member: socket.socket) -> None:
        while data := member.recv(_CHUNK_BYTES):
            if self._carries_entries and data.startswith(b"HTTP/1.1 200"):
                self.server.entry_streams.add(self)
            if not self._is_dropped:
                self.request.sendall(data)

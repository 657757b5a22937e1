"""Calls etcd's gRPC API, for what its JSON gateway cannot do.

https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md
"""

from __future__ import annotations

import socket
import ssl
from collections.abc import Generator, Iterator, Mapping
from contextlib import ExitStack
from urllib.parse import unquote, urlsplit

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.exceptions import H2Error
from h2.settings import SettingCodes

from ..core.errors import EtcdError

_STREAM_ID = 1
_WINDOW_BYTES = 8 * 1024**2
_PREFIX_BYTES = 5
"""Each message has a prefix: one byte that marks it as compressed, and four bytes for its length."""
_MAX_MESSAGE_BYTES = 16 * 1024**2


def call(
    endpoint: str,
    method: str,
    request: bytes,
    *,
    tls: ssl.SSLContext | None,
    timeout_s: float,
    token: str = "",
    max_message_bytes: int = _MAX_MESSAGE_BYTES,
) -> Generator[bytes]:
    """Make one call on a new connection, and yield the messages of the response.

    Args:
        method: The service and method, such as ``Auth/UserAdd``.
        tls: The TLS context, or None for http. This sets its protocol to HTTP/2, so do not share it with the gateway.
        timeout_s: How long to wait for the connection, and for the next byte.
    """
    url = urlsplit(endpoint)
    headers = {
        ":method": "POST",
        ":scheme": url.scheme,
        ":authority": url.netloc,
        ":path": f"/etcdserverpb.{method}",
        "content-type": "application/grpc",
        "te": "trailers",
    }
    if token:
        headers["token"] = token
    body = len(request).to_bytes(_PREFIX_BYTES) + request  # the prefix's first byte is 0: not compressed

    try:
        with ExitStack() as opened:
            connection = opened.enter_context(socket.create_connection((url.hostname, url.port or 0), timeout_s))
            if tls:
                tls.set_alpn_protocols(["h2"])
                connection = opened.enter_context(tls.wrap_socket(connection, server_hostname=url.hostname))

            buffer = bytearray()
            for data in _exchange(connection, headers, body):
                buffer += data
                yield from _pop_messages(buffer, max_message_bytes)
    except (OSError, H2Error, EtcdError) as error:
        message = error.message if isinstance(error, EtcdError) else ""
        raise EtcdError(f"gRPC {endpoint}/{method}: {message or repr(error)}", message) from error


def _pop_messages(buffer: bytearray, max_bytes: int) -> Iterator[bytes]:
    """Yield the complete messages at the start of the buffer, and remove them from it."""
    while len(buffer) >= _PREFIX_BYTES:
        # The compression flag is read as the highest byte of the length, so a compressed message exceeds the limit.
        length = int.from_bytes(buffer[:_PREFIX_BYTES])
        if length > max_bytes:
            raise EtcdError(f"cannot read etcd's gRPC response: it is compressed, or exceeds {max_bytes} bytes")

        end = _PREFIX_BYTES + length
        if len(buffer) < end:
            return
        yield bytes(memoryview(buffer)[_PREFIX_BYTES:end])
        del buffer[:end]


def _exchange(connection: socket.socket, headers: Mapping[str, str], body: bytes) -> Iterator[bytes]:
    """Send a request, and yield the data of the response until etcd reports that the call has succeeded."""
    http = H2Connection(H2Configuration(header_encoding="utf-8"))
    http.initiate_connection()
    http.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: _WINDOW_BYTES, SettingCodes.MAX_FRAME_SIZE: 1024**2})
    http.increment_flow_control_window(_WINDOW_BYTES)
    http.send_headers(_STREAM_ID, list(headers.items()))
    http.send_data(_STREAM_ID, body, end_stream=True)

    while True:
        if unsent := http.data_to_send():
            connection.sendall(unsent)
        received = connection.recv(1024**2)
        if not received:
            raise EtcdError("the connection was closed")

        for event in http.receive_data(received):
            match event:
                case events.DataReceived():
                    http.acknowledge_received_data(event.flow_controlled_length, _STREAM_ID)
                    yield event.data
                case events.ResponseReceived() | events.TrailersReceived():
                    if _has_succeeded({str(name): str(value) for name, value in event.headers}):
                        return
                case events.StreamEnded() | events.StreamReset():
                    raise EtcdError("the response ended without a gRPC status")


def _has_succeeded(headers: Mapping[str, str]) -> bool:
    """Return True for the gRPC status OK, and False if the headers have no status. Raise any other status."""
    status = headers.get("grpc-status")
    if status not in {None, "0"}:
        raise EtcdError(f"status {status}", unquote(headers.get("grpc-message", "")))
    return status == "0"

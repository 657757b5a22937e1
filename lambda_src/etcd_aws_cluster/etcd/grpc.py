"""Calls etcd's gRPC API, for what its JSON gateway cannot do.

https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md
"""

import socket
import ssl
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from urllib.parse import unquote, urlsplit

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.exceptions import H2Error
from h2.settings import SettingCodes

from ..core.errors import EtcdError

_WINDOW_BYTES = 8 * 1024**2
_PREFIX_BYTES = 5
"""Each message has a prefix: one byte that marks it as compressed, and four bytes for its length."""
_MAX_MESSAGE_BYTES = 16 * 1024**2
_MAX_CONCURRENT_CALLS = 64
"""Enough to hide the network's round trips. More calls would only compete with the member's clients."""

_Headers = Sequence[tuple[bytes, bytes]]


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
    with _connect(endpoint, method, tls, timeout_s) as connection:
        buffer = bytearray()
        for data in _exchange(connection, _request_headers(endpoint, method, token), request):
            buffer += data
            yield from _pop_messages(buffer, max_message_bytes)


def call_concurrently(
    endpoint: str, method: str, requests: Iterable[bytes], *, tls: ssl.SSLContext | None, timeout_s: float, token: str
) -> Generator[bytes]:
    """Make a call for each small request, several at a time on one connection. Yield the responses in any order.

    The arguments are as for ``call``. The first call that fails ends all others.
    """
    headers = _request_headers(endpoint, method, token)
    unsent = iter(requests)
    request = next(unsent, None)
    buffers: dict[int, bytearray] = {}  # the response of each running call, by its stream's ID
    max_calls = 1  # until the member has reported its own limit, which it does before it responds

    with _connect(endpoint, method, tls, timeout_s) as connection:
        http = _begin_http2()
        while request is not None or buffers:
            # Requests that are sent together cost both sides less than one after each response.
            is_batch_due = len(buffers) <= max_calls // 4
            while is_batch_due and request is not None and len(buffers) < max_calls and _has_room_for(http, request):
                buffers[_send_request(http, headers, request)] = bytearray()
                request = next(unsent, None)

            for event in _receive(connection, http):
                match event:
                    case events.RemoteSettingsChanged():
                        max_calls = min(_MAX_CONCURRENT_CALLS, http.remote_settings.max_concurrent_streams)
                    case events.DataReceived():
                        http.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                        buffers[event.stream_id] += event.data
                    case events.ResponseReceived() | events.TrailersReceived() if _has_succeeded(event.headers):
                        yield from _pop_messages(buffers.pop(event.stream_id), _MAX_MESSAGE_BYTES)
                    case events.StreamEnded() | events.StreamReset() if event.stream_id in buffers:
                        raise EtcdError("the response ended without a gRPC status")


@contextmanager
def _connect(endpoint: str, method: str, tls: ssl.SSLContext | None, timeout_s: float) -> Iterator[socket.socket]:
    """Open a connection. Any failure while it is open is raised as an EtcdError that names the method."""
    url = urlsplit(endpoint)
    try:
        with ExitStack() as opened:
            connection = opened.enter_context(socket.create_connection((url.hostname, url.port or 0), timeout_s))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls:
                tls.set_alpn_protocols(["h2"])
                connection = opened.enter_context(tls.wrap_socket(connection, server_hostname=url.hostname))
            yield connection
    except (OSError, H2Error, EtcdError) as error:
        message = error.message if isinstance(error, EtcdError) else ""
        raise EtcdError(f"gRPC {endpoint}/{method}: {message or repr(error)}", message) from error


def _request_headers(endpoint: str, method: str, token: str) -> _Headers:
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
    return [(name.encode(), value.encode()) for name, value in headers.items()]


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


def _exchange(connection: socket.socket, headers: _Headers, request: bytes) -> Iterator[bytes]:
    """Send a request, and yield the data of the response until etcd reports that the call has succeeded."""
    http = _begin_http2()
    stream_id = _send_request(http, headers, request)

    while True:
        for event in _receive(connection, http):
            match event:
                case events.DataReceived():
                    http.acknowledge_received_data(event.flow_controlled_length, stream_id)
                    yield event.data
                case events.ResponseReceived() | events.TrailersReceived() if _has_succeeded(event.headers):
                    return
                case events.StreamEnded() | events.StreamReset():
                    raise EtcdError("the response ended without a gRPC status")


def _begin_http2() -> H2Connection:
    # Checking the headers takes a fifth of a call's time. This module writes fixed ones, and reads only the status.
    configuration = H2Configuration(
        validate_outbound_headers=False,
        normalize_outbound_headers=False,
        validate_inbound_headers=False,
        normalize_inbound_headers=False,
    )
    http = H2Connection(configuration)
    http.initiate_connection()
    http.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: _WINDOW_BYTES, SettingCodes.MAX_FRAME_SIZE: 1024**2})
    http.increment_flow_control_window(_WINDOW_BYTES)
    return http


def _has_room_for(http: H2Connection, request: bytes) -> bool:
    """Whether HTTP/2's flow control allows the request now. The member makes room as it reads earlier requests."""
    return http.outbound_flow_control_window >= _PREFIX_BYTES + len(request)


def _send_request(http: H2Connection, headers: _Headers, request: bytes) -> int:
    """Queue a request for the next ``_receive`` to send, and return the ID of its stream."""
    stream_id = http.get_next_available_stream_id()
    body = len(request).to_bytes(_PREFIX_BYTES) + request  # the prefix's first byte is 0: not compressed
    http.send_headers(stream_id, headers)
    http.send_data(stream_id, body, end_stream=True)
    return stream_id


def _receive(connection: socket.socket, http: H2Connection) -> Sequence[events.Event]:
    """Send what is queued, and wait for the member's next bytes."""
    if unsent := http.data_to_send():
        connection.sendall(unsent)
    received = connection.recv(1024**2)
    if not received:
        raise EtcdError("the connection was closed")
    return http.receive_data(received)


def _has_succeeded(headers: _Headers) -> bool:
    """Return True for the gRPC status OK, and False if the headers have no status. Raise any other status."""
    values = dict(headers)
    status = values.get(b"grpc-status")
    if status is not None and status != b"0":
        raise EtcdError(f"status {status.decode(errors='replace')}", unquote(values.get(b"grpc-message", b"")))
    return status == b"0"

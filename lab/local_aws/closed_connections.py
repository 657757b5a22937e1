"""Lets a handler close the connection in place of a response, which ASGI has no message for."""

from hypercorn.asyncio.tcp_server import TCPServer
from hypercorn.events import Event, RawData

from .faults import CLOSED_CONNECTION


def install() -> None:
    """Make MiniStack's web server close the connection when a response has the status ``CLOSED_CONNECTION``."""
    send = TCPServer.protocol_send
    status_line = f"HTTP/1.1 {CLOSED_CONNECTION}".encode()

    async def send_or_close(server: TCPServer, event: Event) -> None:
        if isinstance(event, RawData) and event.data.startswith(status_line):
            server.writer.transport.abort()
        await send(server, event)

    TCPServer.protocol_send = send_or_close

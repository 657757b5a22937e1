"""Fixtures of the custom resources' tests."""

import socket
import threading
from collections.abc import Iterator
from http.server import HTTPServer

import pytest

from tests.unit.deployment.archive_server import ArchiveHandler


@pytest.fixture
def slept(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Record each sleep, and advance a fake clock by it."""
    slept: list[float] = []
    monkeypatch.setattr("time.sleep", slept.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(slept))
    return slept


@pytest.fixture(scope="module")
def mirror() -> Iterator[str]:
    """The URL of a server that has the archive."""
    with HTTPServer(("127.0.0.1", 0), ArchiveHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def closed() -> Iterator[str]:
    """A URL that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.2", 0))
        yield f"http://127.0.0.2:{reserved.getsockname()[1]}"

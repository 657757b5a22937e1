"""One bucket in memory that responds as slowly as S3. The lab's S3 has no latency, and would need a week of data."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import parse_qsl, unquote, urlsplit

LATENCY_S = 0.1


class SlowS3(ThreadingHTTPServer):
    """Serves GetObject, PutObject and ListObjectsV2 on loopback."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.objects: dict[str, bytes] = {}


@contextmanager
def slow_s3() -> Iterator[SlowS3]:
    """Yield a running server."""
    with SlowS3() as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: SlowS3

    def do_PUT(self) -> None:
        self.server.objects[self._key()] = self.rfile.read(int(self.headers["Content-Length"]))
        self._respond(b"")

    def do_GET(self) -> None:
        if not (key := self._key()):
            self._respond(self._listing())
        elif key in self.server.objects:
            self._respond(self.server.objects[key])
        else:
            self._respond(b"<Error><Code>NoSuchKey</Code><Message>-</Message></Error>", HTTPStatus.NOT_FOUND)

    def log_message(self, *_: object) -> None:
        """Log nothing."""

    def _key(self) -> str:
        return unquote(urlsplit(self.path).path).lstrip("/").partition("/")[2]

    def _listing(self) -> bytes:
        query = dict(parse_qsl(urlsplit(self.path).query))
        after = query.get("continuation-token", "")
        keys = sorted(key for key in self.server.objects if key.startswith(query["prefix"]) and key > after)
        page = keys[: int(query.get("max-keys", 1000))]

        modified = "<LastModified>2026-01-17T03:00:07.000Z</LastModified>"
        parts = [f"<Contents><Key>{key}</Key>{modified}</Contents>" for key in page]
        if len(page) < len(keys):
            parts.append(f"<IsTruncated>true</IsTruncated><NextContinuationToken>{page[-1]}</NextContinuationToken>")
        return f"<ListBucketResult>{''.join(parts)}</ListBucketResult>".encode()

    def _respond(self, body: bytes, status: HTTPStatus = HTTPStatus.OK) -> None:
        time.sleep(LATENCY_S)
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

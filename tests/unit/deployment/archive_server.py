"""A web server for etcd's archive."""

from __future__ import annotations

import gzip
import hashlib
from http.server import BaseHTTPRequestHandler

ARCHIVE = gzip.compress(b"etcd")
SHA256 = hashlib.sha256(ARCHIVE).hexdigest()


class Mirror(BaseHTTPRequestHandler):
    """Answers /STATUS?LOCATION. Like some real servers, it calls the archive's compression an encoding."""

    def do_GET(self) -> None:
        status, _, location = self.path[1:].partition("?")
        self.send_response(int(status))
        self.send_header("Location", location)
        self.send_header("Content-Encoding", "gzip")
        self.end_headers()
        self.wfile.write(ARCHIVE)

"""A web server for etcd's archive."""

import gzip
import hashlib
from http.server import BaseHTTPRequestHandler

ARCHIVE = gzip.compress(b"etcd")
SHA256 = hashlib.sha256(ARCHIVE).hexdigest()


class ArchiveHandler(BaseHTTPRequestHandler):
    """Responds to /STATUS?LOCATION with that status and location.

    Like some real servers, it declares the archive's compression as a content encoding.
    """

    def do_GET(self) -> None:
        status, _, location = self.path[1:].partition("?")
        self.send_response(int(status))
        self.send_header("Location", location)
        self.send_header("Content-Encoding", "gzip")
        self.end_headers()
        self.wfile.write(ARCHIVE)

"""A server in place of GitHub, with etcd's releases.

A release has the fields that GitHub's OpenAPI description requires. Its author and assets have only some fields:
https://docs.github.com/en/rest/releases/releases#list-releases. A download is a redirect, as on github.com.
"""

import hashlib
import json
import threading
import time
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple
from urllib.parse import parse_qs, urlsplit

RELEASES_PATH = "/repos/etcd-io/etcd/releases"
_DOWNLOADS_PATH = "/etcd-io/etcd/releases/download"
_STORAGE_PATH = "/storage"
_DAY_S = 86400


class Response(NamedTuple):
    """What the server sends."""

    status: int
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()


NOT_FOUND = Response(404, b'{"message": "Not Found", "documentation_url": "https://docs.github.com/rest"}')
RATE_LIMITED = Response(
    403,
    b'{"message": "API rate limit exceeded for 203.0.113.1.", "documentation_url": "https://docs.github.com/rest"}',
    (("x-ratelimit-limit", "60"), ("x-ratelimit-remaining", "0"), ("x-ratelimit-reset", "1798761600")),
)
"""https://docs.github.com/en/rest/using-the-rest-api/rate-limits-for-the-rest-api#exceeding-the-rate-limit"""
TRICKLE = Response(200, b" ")
"""Its body is repeated until the server stops, so no socket times out."""


def checksums_path(version):
    return f"{_DOWNLOADS_PATH}/v{version}/SHA256SUMS"


def made_up_checksums(version):
    """Return the checksums of the archives that ``publish`` makes up, by name."""
    names = [f"etcd-v{version}-linux-{processor}.tar.gz" for processor in ("amd64", "arm64")]
    return {name: hashlib.sha256(name.encode()).hexdigest() for name in names}


class ReleaseServer(ThreadingHTTPServer):
    """Has the paths of both api.github.com and github.com. It can also be the proxy for such a server.

    Attributes:
        overrides: Responses to send instead of the normal ones, by path.
        response_to_token: What to send instead to a request with a token.
        requests: The target and the headers of each request.
    """

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.overrides = {}
        self.response_to_token = None
        self.requests = []
        self.stopping = threading.Event()
        self._releases = []
        self._files = {}

    def publish(self, version, *, age_days=30, archives=None, **fields):
        """Add a release. ``archives`` has the content of its real archives by name. The others are made up."""
        systems = ["darwin-arm64.zip", *(f"linux-{name}.tar.gz" for name in ("amd64", "arm64", "ppc64le", "s390x"))]
        names = [f"etcd-v{version}-{system}" for system in systems]
        files = {name: name.encode() for name in names} | (archives or {})
        lines = [f"{hashlib.sha256(content).hexdigest()}  {name}\n" for name, content in files.items()]
        files["SHA256SUMS"] = "".join(lines).encode()

        self._files |= {f"{_DOWNLOADS_PATH}/v{version}/{name}": content for name, content in files.items()}
        published_at = datetime.fromtimestamp(time.time() - age_days * _DAY_S, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        self._releases.insert(0, self._describe(f"v{version}", published_at, files) | fields)

    def respond(self, target):
        url = urlsplit(target)
        if url.path in self.overrides:
            return self.overrides[url.path]
        if url.path == RELEASES_PATH:
            (per_page,) = parse_qs(url.query).get("per_page", ["30"])
            page = self._releases[: min(int(per_page), 100)]
            return Response(200, json.dumps(page).encode(), (("Content-Type", "application/json; charset=utf-8"),))
        if url.path in self._files:
            return Response(302, b"", (("Location", f"{self.url}{_STORAGE_PATH}{url.path}"),))
        content = self._files.get(url.path.removeprefix(_STORAGE_PATH))
        return NOT_FOUND if content is None else Response(200, content)

    def _describe(self, tag, published_at, files):
        number = len(self._releases) + 1
        url = f"{self.url}{RELEASES_PATH}/{number}"
        assets = [
            {
                "name": name,
                "browser_download_url": f"{self.url}{_DOWNLOADS_PATH}/{tag}/{name}",
                "state": "uploaded",
                "size": len(content),
            }
            for name, content in files.items()
        ]
        return {
            "url": url,
            "html_url": f"{self.url}/etcd-io/etcd/releases/tag/{tag}",
            "assets_url": f"{url}/assets",
            "upload_url": f"{url}/assets{{?name,label}}",
            "tarball_url": None,
            "zipball_url": None,
            "id": number,
            "node_id": f"RE_{number}",
            "tag_name": tag,
            "target_commitish": "main",
            "name": tag,
            "draft": False,
            "prerelease": False,
            "created_at": "2020-01-01T00:00:00Z",  # the date of the commit, and not of the release
            "published_at": published_at,
            "author": {"login": "maintainer", "id": 1, "type": "User"},
            "assets": assets,
        }


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append((self.path, self.headers))
        response = self.server.respond(self.path)
        if "Authorization" in self.headers and self.server.response_to_token:
            response = self.server.response_to_token

        self.send_response(response.status)
        for name, value in response.headers:
            self.send_header(name, value)
        if response is not TRICKLE:
            self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()

        with suppress(ConnectionError):  # the client gives up on a slow or oversized response
            self.wfile.write(response.body)
            while response is TRICKLE and not self.server.stopping.wait(0.01):
                self.wfile.write(response.body)

    def log_message(self, *_):
        pass


@contextmanager
def release_server():
    with ReleaseServer() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.stopping.set()
            server.shutdown()

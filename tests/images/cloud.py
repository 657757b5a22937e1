"""Simulates AWS in a machine's network: IMDSv2, Parameter Store, the signer, and an S3 that checks signatures."""

import operator
import re
import socket
import socketserver
import ssl
import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.fakes.fake_host_aws import SECRET_KEY, SESSION_TOKEN, FakeAws, FakeAwsHandler, Scripted
from tests.fakes.fake_signer_aws import SIGNER, PkiAws

ADDRESS = "169.254.169.254"
MIRROR = "mirror.test"
_AUTHORIZATION = re.compile(
    r"AWS4-HMAC-SHA256 Credential=([^/]+)/[^ ]*, ?SignedHeaders=([^,]+), ?Signature=([0-9a-f]+)"
)
# The credentials that FakeAws gives the instance.
_ROLE = Credentials("ROLEKEY", SECRET_KEY, SESSION_TOKEN)


@dataclass
class Cloud(FakeAws):
    """A FakeAws with S3 and a signer.

    Attributes:
        objects: The contents of S3, by ``bucket/key``.
        mirror: The files of the web server ``MIRROR``, by path and query.
        before_download: Is called with the object's name, and may delay the response.
    """

    objects: dict[str, bytes] = field(default_factory=dict)
    mirror: dict[str, bytes] = field(default_factory=dict)
    signer: PkiAws = field(default_factory=PkiAws)
    before_download: Callable[[str], object] = str

    def answer(self, method: str, path: str, headers: dict[str, str], body: str) -> Scripted:
        """Return the response to one request."""
        if headers["host"] == MIRROR:
            return Scripted(200, self.mirror[path]) if path in self.mirror else Scripted(404, b"")
        if SIGNER in path:
            return self.signer.answer(method, path, headers, body)
        if method != "GET" or path.startswith("/latest/"):
            return super().answer(method, path, headers, body)

        self.requests.append((method, path, headers, body))
        return self._get_object(path, headers)

    def _get_object(self, path: str, headers: dict[str, str]) -> Scripted:
        if not is_signed(path, headers, _ROLE):
            return Scripted(403, b"<Error><Code>SignatureDoesNotMatch</Code></Error>")
        if path.startswith("/in-another-region/"):
            return Scripted(301, b"<Error><Code>PermanentRedirect</Code></Error>")

        name = path.removeprefix("/")
        self.before_download(name)
        if name not in self.objects:
            return Scripted(404, b"<Error><Code>NoSuchKey</Code></Error>")
        return Scripted(200, self.objects[name])

    def downloads(self) -> list[str]:
        """Return the names of the objects that were requested."""
        return [path[1:] for method, path, *_ in self.requests if method == "GET" and not path.startswith("/latest/")]


def is_signed(path: str, headers: dict[str, str], credentials: Credentials) -> bool:
    """Whether a GET of an object in us-east-1 has the signature that botocore computes for it."""
    authorization = _AUTHORIZATION.fullmatch(headers.get("authorization", ""))
    if not authorization:
        return False
    access_key, header_names, signature = authorization.groups()
    if access_key != credentials.access_key or headers.get("x-amz-security-token") != credentials.token:
        return False

    signed_headers = {name: headers.get(name, "") for name in header_names.split(";")}
    if not {"host", "x-amz-content-sha256", "x-amz-date", "x-amz-security-token"} <= signed_headers.keys():
        return False

    request = AWSRequest("GET", f"http://{headers['host']}{path}", headers=signed_headers)
    request.context.update(timestamp=headers["x-amz-date"], payload_signing_enabled=False)
    signer = S3SigV4Auth(credentials, "s3", "us-east-1")
    string_to_sign = signer.string_to_sign(request, signer.canonical_request(request))
    return signature == signer.signature(string_to_sign, request)


class _ThreadedTcpServer(socketserver.ThreadingMixIn, socketserver.TCPServer):
    daemon_threads = True
    block_on_close = False
    allow_reuse_address = True


class CloudServer:
    """Serves a cloud inside a machine's network namespace. ``enter`` runs a function there, if this thread is not."""

    def __init__(
        self,
        cloud: Cloud,
        enter: Callable[[Callable[[], socket.socket]], socket.socket] = operator.call,
        *,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        port = 443 if tls else 80
        handler = type("HandlerOfThisCloud", (FakeAwsHandler,), {"fake": cloud, "stopping": threading.Event()})
        self._server = _ThreadedTcpServer((ADDRESS, port), handler, bind_and_activate=False)
        self._server.socket.close()
        self._server.socket = enter(lambda: socket.create_server((ADDRESS, port)))
        if tls:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True, do_handshake_on_connect=False)
        self._thread = threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stop serving."""
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()

"""The AWS that the agent sees: a loopback HTTP server for IMDSv2, Parameter Store and Auto Scaling."""

import contextlib
import json
import ssl
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs
from xml.sax.saxutils import escape

INSTANCE = "i-0a1b2c3d"
ADDRESS = "10.0.0.4"
TOKEN = "imds-token"
SECRET_KEY = "role-secret-key"
SESSION_TOKEN = "role-session-token"
_AUTO_SCALING_NAMESPACE = "http://autoscaling.amazonaws.com/doc/2011-01-01/"


@dataclass
class Scripted:
    """A prepared HTTP response.

    Attributes:
        drip_s: The pause before each byte of the body, to simulate a slow server.
        cut_after: After how many bytes of the body the connection is closed.
    """

    status: int
    body: bytes
    drip_s: float = 0.0
    cut_after: int | None = None
    headers: dict[str, str] = field(default_factory=dict)


def json_response(document: object, status: int = 200) -> Scripted:
    return Scripted(status, json.dumps(document).encode())


def parameter(value: str) -> Scripted:
    """Return a response of GetParameter."""
    return json_response({"Parameter": {"Name": "n", "Type": "String", "Value": value, "Version": 1}})


def ssm_error(code: str, status: int = 400, message: str = "") -> Scripted:
    """Return an error of Parameter Store. Secrets Manager uses the same format."""
    return json_response({"__type": code, "message": message}, status)


def tags_page(tags: list[tuple[str, str, str]], next_token: str = "") -> Scripted:
    """Return a response of DescribeTags. Each tag consists of a group's name, a key and a value."""
    members = "".join(_tag_xml(*tag) for tag in tags)
    return _page("DescribeTags", f"<Tags>{members}</Tags>", next_token)


def groups_page(tags: list[tuple[str, str, str]], next_token: str = "") -> Scripted:
    """Return a response of DescribeAutoScalingGroups, with one group for each tag."""
    members = "".join(f"<member><Tags>{_tag_xml(*tag)}</Tags></member>" for tag in tags)
    return _page("DescribeAutoScalingGroups", f"<AutoScalingGroups>{members}</AutoScalingGroups>", next_token)


def _tag_xml(group: str, key: str, value: str) -> str:
    return (
        f"<member><ResourceId>{escape(group)}</ResourceId><ResourceType>auto-scaling-group</ResourceType>"
        f"<Key>{escape(key)}</Key><Value>{escape(value)}</Value></member>"
    )


def _page(operation: str, content: str, next_token: str) -> Scripted:
    if next_token:
        content += f"<NextToken>{next_token}</NextToken>"
    result = f"<{operation}Result>{content}</{operation}Result>"
    body = f'<{operation}Response xmlns="{_AUTO_SCALING_NAMESPACE}">{result}</{operation}Response>'
    return Scripted(200, body.encode())


def tags_error(code: str, status: int) -> Scripted:
    """Return an error of Auto Scaling."""
    body = f'<ErrorResponse xmlns="{_AUTO_SCALING_NAMESPACE}"><Error><Code>{code}</Code></Error></ErrorResponse>'
    return Scripted(status, body.encode())


@dataclass
class FakeAws:
    """Responds to the agent's requests from scripts. Each script repeats its last response.

    Attributes:
        ssm: The script of Parameter Store.
        tags: The script of Auto Scaling.
        document: The instance identity document.
        raw_document: Bytes to send in place of ``document``.
        tokens: How many more IMDSv2 tokens are issued.
        roleless: How many more requests for the instance's role get a 404.
        requests: The method, path, headers and body of each request so far.
        url: The address of the server. ``FakeAwsServer`` sets it.
    """

    ssm: list[Scripted] = field(default_factory=lambda: [ssm_error("ParameterNotFound")])
    tags: list[Scripted] = field(default_factory=lambda: [groups_page([])])
    document: dict[str, Any] = field(
        default_factory=lambda: {"instanceId": INSTANCE, "privateIp": ADDRESS, "region": "us-east-1"}
    )
    raw_document: bytes | None = None
    tokens: float = float("inf")
    roleless: int = 0
    requests: list[tuple[str, str, dict[str, str], str]] = field(default_factory=list)
    url: str = ""

    def paths(self) -> list[str]:
        """Return each request as a string such as ``GET /path``."""
        return [f"{method} {path}" for method, path, _, _ in self.requests]

    def posts(self) -> list[tuple[dict[str, str], str]]:
        """Return the headers and the body of each POST request."""
        return [(headers, body) for method, _, headers, body in self.requests if method == "POST"]

    def answer(self, method: str, path: str, headers: dict[str, str], body: str) -> Scripted:
        self.requests.append((method, path, headers, body))
        if method == "PUT" and path == "/latest/api/token":
            self.tokens -= 1
            status = 200 if self.tokens >= 0 else 403
            return Scripted(status, TOKEN.encode())
        if path.startswith("/latest/"):
            return self._metadata(path, headers)

        script = self.ssm if "x-amz-target" in headers else self.tags
        return script.pop(0) if len(script) > 1 else script[0]

    def _metadata(self, path: str, headers: dict[str, str]) -> Scripted:
        if headers.get("x-aws-ec2-metadata-token") != TOKEN:
            return Scripted(401, b"<html>IMDSv1 is off</html>")
        if path == "/latest/dynamic/instance-identity/document":
            return Scripted(200, self.raw_document or json.dumps(self.document).encode())
        if path.endswith("/security-credentials/"):
            return self._role_name()
        if path.endswith("/security-credentials/etcd-role"):
            keys = {"AccessKeyId": "ROLEKEY", "SecretAccessKey": SECRET_KEY, "Token": SESSION_TOKEN, "Code": "Success"}
            return json_response(keys | {"Expiration": "2099-01-01T00:00:00Z"})
        return Scripted(404, b"")

    def _role_name(self) -> Scripted:
        if self.roleless:
            self.roleless -= 1
            return Scripted(404, b"")
        return Scripted(200, b"etcd-role")


class FakeAwsHandler(BaseHTTPRequestHandler):
    """Hands every request to the FakeAws of its server."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # otherwise the body follows the headers only after 40 ms
    fake: FakeAws
    stopping: threading.Event

    def do_GET(self) -> None:
        self._serve()

    def do_PUT(self) -> None:
        self._serve()

    def do_POST(self) -> None:
        self._serve()

    def handle(self) -> None:
        # A client that does not trust the certificate, or has waited enough, hangs up.
        with contextlib.suppress(OSError):
            super().handle()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        pass

    def _serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0)).decode()
        headers = {key.lower(): value for key, value in self.headers.items()}
        response = self.fake.answer(self.command, self.path, headers, body)

        self.send_response(response.status)
        self.send_header("Content-Length", str(len(response.body)))
        for name, value in response.headers.items():
            self.send_header(name, value)
        self.end_headers()

        if response.cut_after is not None:
            self.close_connection = True
        if not response.drip_s:
            self.wfile.write(response.body[: response.cut_after])
            return

        for byte in response.body:
            if self.stopping.wait(response.drip_s):
                return
            self.wfile.write(bytes([byte]))


class FakeAwsServer:
    """Serves a FakeAws on an ephemeral loopback port."""

    def __init__(self, fake: FakeAws, *, tls: ssl.SSLContext | None = None) -> None:
        self._stopping = threading.Event()
        handler = type("HandlerOfThisServer", (FakeAwsHandler,), {"fake": fake, "stopping": self._stopping})
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
        self._server.daemon_threads = True
        self._server.block_on_close = False
        if tls:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True, do_handshake_on_connect=False)

        self._thread = threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True)
        self._thread.start()
        scheme = "https" if tls else "http"
        fake.url = f"{scheme}://127.0.0.1:{self._server.server_port}"

    def close(self) -> None:
        self._stopping.set()
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


def form(body: str) -> dict[str, str]:
    """Parse the body of a request to Auto Scaling."""
    return {key: values[0] for key, values in parse_qs(body).items()}

"""kube-apiserver, CoreDNS, and the Go and Lua clients. Each has an operation that succeeds only through etcd."""

import functools
import json
import secrets
import socket
import ssl
import struct
import threading
import urllib.error
import urllib.request
import uuid
from http import HTTPStatus
from typing import Any, Final

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from lab.processes import free_ports
from lab.real_clients.credentials import Credentials
from lab.real_clients.host import ClientError, Host, Pipes
from lab.real_clients.install import SOURCES, Programs
from lab.real_clients.recipes import ENDPOINT, command_recipe, recipe

LOOPBACK: Final = "127.0.0.1"
LOCK_HOLDER: Final = "Go, holding a lock"
LOCK_PREFIX: Final = "/shop/lock/"
GO_MODES: Final = {
    "recipe": "Go, with the recipe",
    "sync-once": "Go, one `Sync`",
    "name": "Go, no `Sync`",
    "lock": LOCK_HOLDER,
}
_TIMEOUT_S: Final = 5.0


def request_json(
    url: str, method: str = "GET", body: object = None, *, token: str = "", context: ssl.SSLContext | None = None
) -> Any:  # noqa: ANN401 - JSON
    """Send an HTTP request to a local server, and return its JSON response."""
    headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
    data = None if body is None else json.dumps(body).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(urllib.request.Request(url, data, headers, method=method), timeout=_TIMEOUT_S) as response:  # noqa: S310
        return json.load(response)


class KubeApiserver:
    """Kubernetes' API server, without the rest of Kubernetes."""

    def __init__(self, host: Host, programs: Programs, credentials: Credentials) -> None:
        (port,) = free_ports(1)
        self._url = f"https://{LOOPBACK}:{port}/api/v1/namespaces/default/configmaps"
        self._token = secrets.token_hex()
        self._folder = host.folder / "kube-apiserver"
        self._folder.mkdir()
        (self._folder / "tokens.csv").write_text(f"{self._token},admin,1,system:masters\n", "ascii")
        key = rsa.generate_private_key(public_exponent=65537, key_size=2048).private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        (self._folder / "accounts.key").write_bytes(key)
        program, *documented = command_recipe("kube-apiserver", credentials.folder)
        flags = {
            "bind-address": LOOPBACK,
            "advertise-address": LOOPBACK,
            "secure-port": port,
            "endpoint-reconciler-type": "none",  # the others refuse a loopback address
            "cert-dir": ".",
            "token-auth-file": "tokens.csv",
            "service-account-key-file": "accounts.key",
            "service-account-signing-key-file": "accounts.key",
            "service-account-issuer": "lab",
        }
        command = [str(programs.conda / program), *documented, *(f"--{name}={value}" for name, value in flags.items())]
        host.start("kube-apiserver", command, directory=self._folder)

    def work(self) -> None:
        """Write a ConfigMap, and read the new version from the watch cache."""
        value = uuid.uuid4().hex
        version = self.write("probe", value)
        if self.cached(version).get("probe") != value:
            raise ClientError("the watch cache does not have the ConfigMap that was just written")

    def write(self, name: str, value: str) -> str:
        """Create or replace a ConfigMap, and return its resource version."""
        config_map = {"metadata": {"name": name}, "data": {"value": value}}
        try:
            written = self._request(f"/{name}", "PUT", config_map)
        except urllib.error.HTTPError as error:
            error.close()
            if error.code != HTTPStatus.NOT_FOUND:
                raise
            written = self._request("", "POST", config_map)
        return str(written["metadata"]["resourceVersion"])

    def cached(self, version: str = "0") -> dict[str, str]:
        """Return the ConfigMaps' values in the watch cache, as soon as the cache has reached a resource version."""
        found = self._request(f"?resourceVersion={version}&resourceVersionMatch=NotOlderThan")
        return {each["metadata"]["name"]: each["data"]["value"] for each in found["items"]}

    def _request(self, path: str, method: str = "GET", body: object = None) -> Any:  # noqa: ANN401 - JSON
        context = ssl.create_default_context(cafile=self._folder / "apiserver.crt")
        return request_json(self._url + path, method, body, token=self._token, context=context)


class CoreDns:
    """CoreDNS with its etcd plugin, which reads etcd for each query."""

    KEY: Final = "/skydns/internal/example/www"
    ADDRESS: Final = "127.0.0.9"

    def __init__(self, host: Host, programs: Programs, credentials: Credentials) -> None:
        (self._port,) = free_ports(1)
        corefile = recipe("CoreDNS", "text", credentials.folder).replace("{", f"{{\n    bind {LOOPBACK}\n    errors", 1)
        (host.folder / "Corefile").write_text(corefile, "utf-8")
        host.start("coredns", [programs.conda / "coredns", "-conf", "Corefile", "-dns.port", str(self._port)])

    def work(self) -> None:
        """Resolve the name that ``KEY`` stands for."""
        query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + b"\3www\7example\10internal\0" + struct.pack("!2H", 1, 1)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.settimeout(_TIMEOUT_S)
            udp.connect((LOOPBACK, self._port))
            udp.send(query)
            response = udp.recv(512)
        if not response.endswith(socket.inet_aton(self.ADDRESS)):
            raise ClientError(f"the response has no address, and the code {response[3] & 0xF}")


class LineClient(Pipes):
    """A program that works once for each line of input, and answers with ``ok`` or an error."""

    def work(self) -> None:
        """Let the program do its operation once."""
        self.send_line()
        self.require_success()

    def require_success(self) -> None:
        """Wait for the result of an operation that ``send_line`` has started."""
        if (answer := self.read_line()) != "ok":
            raise ClientError(answer or "the program has exited")


def go_client(host: Host, programs: Programs, credentials: Credentials, mode: str) -> LineClient:
    """Start the Go client in one of the modes that ``go_client/main.go`` describes."""
    return LineClient(
        host.start(f"go-{mode}", [programs.go_client, mode], directory=credentials.folder, interactive=True)
    )


class LuaClient:
    """The Lua client, which can be restarted between two operations."""

    def __init__(self, host: Host, programs: Programs, credentials: Credentials) -> None:
        self._host = host
        self._start = functools.partial(_start_lua, host, programs, credentials)
        self._lock = threading.Lock()
        self._program = self._start()

    def work(self) -> None:
        """Update a key, and wait until a watch reports the update."""
        with self._lock:
            self._program.work()

    def restart(self) -> None:
        """Replace the process, which forgets its token."""
        with self._lock:
            self._host.kill("lua")
            self._program.close()
            self._program = self._start()

    def close(self) -> None:
        """Close the pipes to the program."""
        self._program.close()


def _start_lua(host: Host, programs: Programs, credentials: Credentials) -> LineClient:
    (libraries,) = programs.lua.glob("usr/lib/*/lua/5.1")
    environment = {
        "LUA_PATH": f"{programs.lua}/usr/share/lua/5.1/?.lua",
        "LUA_CPATH": f"{libraries}/?.so",
        "ETCD_PASSWORD": credentials.password(),
    }
    command = [str(programs.lua / "usr/bin/lua5.1"), str(SOURCES / "client.lua"), ENDPOINT, credentials.user]
    return LineClient(
        host.start("lua", command, directory=credentials.folder, environment=environment, interactive=True)
    )

"""Traefik, connected as "Ready-made programs" in docs/client-recipes.md says. It sends no keep-alive pings."""

import http.client
import re
import subprocess
import time
import uuid
from contextlib import closing
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Final

from lab.etcdctl import Etcdctl
from lab.paths import LabError
from lab.processes import free_ports
from lab.real_clients.applications import LOOPBACK
from lab.real_clients.host import ClientError
from lab.real_clients.recipes import command_recipe

if TYPE_CHECKING:
    from lab import Lab
    from lab.real_clients.host import Host
    from lab.real_clients.install import Programs

TRAEFIK: Final = "Traefik"
_ROUTER: Final = "traefik/http/routers/probe"
_DEFAULT_CERTIFICATE: Final = "traefik/tls/stores/default/defaultCertificate"
_TIMEOUT_S: Final = 2.0
_POLL_S: Final = 0.05


class Traefik:
    """A proxy that watches its routes in etcd, and reads its certificate only once."""

    def __init__(self, lab: Lab, host: Host, programs: Programs, certificates: Path) -> None:
        self._lab = lab
        (self._port,) = free_ports(1)
        lab.etcdctl.run("put", f"{_ROUTER}/service", "ping@internal")
        # Without a default server certificate, Traefik generates an RSA key at each reload, which can take seconds.
        lab.etcdctl.run("put", f"{_DEFAULT_CERTIFICATE}/certFile", str(certificates / "client.crt"))
        lab.etcdctl.run("put", f"{_DEFAULT_CERTIFICATE}/keyFile", str(certificates / "client.key"))

        program, *documented_flags = command_recipe("Traefik", certificates)
        test_flags = [
            f"--entrypoints.web.address={LOOPBACK}:{self._port}",
            "--ping.manualrouting",  # provides the route's service
            "--providers.providersthrottleduration=10ms",  # the default delay of 2 s would count as an outage
            "--global.checknewversion=false",
        ]
        host.start("traefik", [programs.conda / program, *documented_flags, *test_flags])

    def work(self) -> None:
        """Write a new route to etcd, and wait until Traefik serves it."""
        path = f"/{uuid.uuid4().hex}"
        self._write_route(path)

        deadline = time.monotonic() + _TIMEOUT_S
        while not self._serves(path):
            if time.monotonic() > deadline:
                raise ClientError("the new route is not served")
            time.sleep(_POLL_S)

    def member_address(self) -> str | None:
        """Return the address of the member to which Traefik is connected."""
        command = ["ss", "--tcp", "--numeric", "--processes", "state", "established"]
        connections = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        match = re.search(r'([\d.]+):2379 +users:\(\("traefik"', connections)
        return match[1] if match else None

    def _write_route(self, path: str) -> None:
        endpoints = self._lab.client_urls()
        if not endpoints:
            raise ClientError("the route cannot be written, because no member is running")

        # The operator's certificate needs no login, which would cost the members a password hash each time.
        etcdctl = Etcdctl(Path(self._lab.state.etcd), endpoints, self._lab.operator_tls)
        timeouts = [f"--dial-timeout={_TIMEOUT_S}s", f"--command-timeout={_TIMEOUT_S}s"]
        try:
            etcdctl.run(*timeouts, "put", f"{_ROUTER}/rule", f"Path(`{path}`)")
        except LabError as error:
            raise ClientError(f"the route cannot be written: {str(error).splitlines()[-1]}") from error

    def _serves(self, path: str) -> bool:
        with closing(http.client.HTTPConnection(LOOPBACK, self._port, timeout=_TIMEOUT_S)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status == HTTPStatus.OK

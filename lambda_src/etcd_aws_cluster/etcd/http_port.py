"""HTTP requests to members that may serve HTTP on a separate port (docs/contributing/decisions/0040-http-port.md)."""

import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import timedelta
from typing import Any

import requests

from ..api.symptoms import Symptom
from ..core.errors import EtcdError
from .transport import EtcdResponse, Transport


class HttpPortTransport(Transport):
    """Sends a member's requests to ``http_port`` if its client port serves only gRPC.

    During a switch, a cluster has both kinds of member. Callers always name a member by its client URL.
    """

    def __init__(
        self, *, connect_timeout: timedelta, read_timeout: timedelta, tls: Callable[[], ssl.SSLContext], http_port: int
    ) -> None:
        super().__init__(connect_timeout=connect_timeout, read_timeout=read_timeout, tls=tls)
        self._http_port = http_port
        self._http_endpoints: dict[str, str] = {}  # a cache, by client URL

    def send(
        self, method: str, endpoint: str, path: str, body: Mapping[str, object] | None = None, **options: Any
    ) -> EtcdResponse:
        """Send a request to the port on which the member serves HTTP."""
        with self._http_endpoint(endpoint) as http_endpoint:
            return super().send(method, http_endpoint, path, body, **options)

    @contextmanager
    def stream(
        self, endpoint: str, path: str, headers: Mapping[str, str], body: Mapping[str, object]
    ) -> Iterator[Iterator[bytes]]:
        """Open a stream from the port on which the member serves HTTP."""
        with (
            self._http_endpoint(endpoint) as http_endpoint,
            super().stream(http_endpoint, path, headers, body) as chunks,
        ):
            yield chunks

    def certificate_ends_at(self, endpoint: str) -> float | None:
        """Return when the member's certificate expires. Both ports serve the same certificate."""
        return super().certificate_ends_at(endpoint) or super().certificate_ends_at(self._with_http_port(endpoint))

    def close(self) -> None:
        """Close all connections. The next request to each member tries its client port again."""
        self._http_endpoints.clear()
        super().close()

    @contextmanager
    def _http_endpoint(self, endpoint: str) -> Iterator[str]:
        """Yield the URL at which a member serves HTTP, and keep it until a connection fails."""
        http_endpoint = self._http_endpoints.get(endpoint) or self._find_http_endpoint(endpoint)
        self._http_endpoints[endpoint] = http_endpoint
        try:
            yield http_endpoint
        except EtcdError as error:
            is_still_running = bool(error.message) or error.timed_out
            if not is_still_running:  # a member of the other kind may get its address
                self._http_endpoints.pop(endpoint, None)
            raise

    def _find_http_endpoint(self, endpoint: str) -> str:
        """Try the client port, and then the HTTP port.

        The order matters. etcd limits the connections of each port separately, so the HTTP port still responds when
        no client can connect any more.
        """
        try:
            super().send("GET", endpoint, "/version")
        except EtcdError as error:
            if not _may_serve_only_grpc(error):
                raise
            client_port_error = error
        else:
            return endpoint

        http_endpoint = self._with_http_port(endpoint)
        try:
            super().send("GET", http_endpoint, "/version")
        except EtcdError as error:
            # A member with one port also closes connections, for example for a revoked certificate. It is not dead.
            if error.symptom is Symptom.REFUSED:
                raise client_port_error from error
            if error.timed_out:  # since etcd 3.6, a member that defragments serves its metrics, but not its version
                self._http_endpoints[endpoint] = http_endpoint
            raise
        return http_endpoint

    def _with_http_port(self, endpoint: str) -> str:
        scheme_and_host, _, _client_port = endpoint.rpartition(":")
        return f"{scheme_and_host}:{self._http_port}"


def _may_serve_only_grpc(error: EtcdError) -> bool:
    """Whether the port accepted the connection, and then closed it without a TLS error, as gRPC's server does."""
    cause = error.__cause__
    if error.symptom or isinstance(cause, requests.exceptions.SSLError):
        return False
    return isinstance(cause, requests.ConnectionError)

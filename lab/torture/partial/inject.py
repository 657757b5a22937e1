"""Applies a partial failure for the length of a ``with`` block."""

import contextlib
import resource
import socket
import ssl
from functools import partial
from http.client import HTTPConnection, HTTPSConnection
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from lab.client_tls import CLIENT
from lab.kv import FAILURES, Kv
from lab.paths import LabError
from lab.slow_disks import HANGS_S
from lab.threads import in_background
from lab.torture.incidents import SLOW_SYNC_S, Failure

if TYPE_CHECKING:
    import threading
    from collections.abc import Iterator, Mapping

    from lab import Lab

OPEN_FILES: Final = 1024
"""The limit of each etcd in a torture run. A real host allows 65,536."""
_PARALLEL_LOGINS: Final = 10
_UPTIME_S: Final = 7.0  # of a flapping member; the controller counts only starts that are some seconds apart
_TIMEOUT_S: Final = 10.0
_RETRY_S: Final = 0.3
_BALLAST: Final = "x" * 200_000


@contextlib.contextmanager
def injected(lab: Lab, failure: Failure, urls: Mapping[str, str]) -> Iterator[None]:  # noqa: C901  # one case each
    """Apply a failure to some members, whose client URLs are given by instance ID.

    Raises:
        LabError: this machine cannot do that.
    """
    with contextlib.ExitStack() as undo:
        match failure:
            case Failure.SLOW_DISK | Failure.HANGING_DISK:
                sync_s = SLOW_SYNC_S if failure is Failure.SLOW_DISK else HANGS_S
                for instance_id in urls:
                    undo.enter_context(lab.slow_disk(instance_id, sync_s))
            case Failure.FLAPPING:
                for instance_id, url in urls.items():
                    undo.enter_context(in_background(partial(_keep_killing, lab, instance_id, url)))
            case Failure.PARTITION:
                first, second = urls
                lab.cut_links([(first, second), (second, first)])
                undo.callback(lab.cut_links, [])
            case Failure.CONTROLLER_CUT_OFF:
                lab.cut_off_functions(urls)
                undo.callback(lab.cut_off_functions, [])
            case Failure.NO_CONNECTIONS:
                for url in urls.values():
                    undo.enter_context(_leaked_connections(lab, url))
            case Failure.LOGIN_STORM:
                password = lab.tls.password()
                for url in [*urls.values()] * _PARALLEL_LOGINS:
                    undo.enter_context(in_background(partial(_keep_logging_in, lab, url, password)))
            case Failure.FULL_VOLUME:
                for instance_id in urls:
                    lab.fill_disk(instance_id)
                    undo.callback(_free_disk, lab, instance_id)
                _grow_database(lab, next(iter(urls.values())))
        yield


def _keep_killing(lab: Lab, instance_id: str, url: str, ended: threading.Event) -> None:
    """Kill an etcd some seconds after each time that it serves again."""
    with Kv(lab.tls) as kv:
        while not ended.wait(_RETRY_S):
            with contextlib.suppress(*FAILURES, ProcessLookupError):  # it is starting, or was replaced
                kv.get(url, "any")
                if not ended.wait(_UPTIME_S):
                    lab.signal_etcd(instance_id)


@contextlib.contextmanager
def _leaked_connections(lab: Lab, url: str) -> Iterator[None]:
    """Hold as many connections as etcd accepts, and queue more for the places that other clients give up."""
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    endpoint = urlsplit(url)
    context = None
    if endpoint.scheme == "https":
        files = lab.tls.ready()
        context = ssl.create_default_context(cafile=files.ca)
        context.load_cert_chain(files.certificate, files.key)

    with contextlib.ExitStack() as connections:
        with contextlib.suppress(TimeoutError):
            for _ in range(OPEN_FILES):
                connection = _connect(endpoint.netloc, context)
                connections.callback(connection.close)
                # etcd closes a connection after ten seconds without a TLS handshake, but keeps one that was used.
                connection.request("GET", "/version")
                connection.getresponse().read()

        for _ in range(OPEN_FILES):
            connections.enter_context(socket.create_connection((endpoint.hostname, endpoint.port), _TIMEOUT_S))
        yield


def _connect(address: str, context: ssl.SSLContext | None) -> HTTPConnection:
    if context is None:
        return HTTPConnection(address, timeout=_TIMEOUT_S)
    return HTTPSConnection(address, timeout=_TIMEOUT_S, context=context)


def _keep_logging_in(lab: Lab, url: str, password: str, ended: threading.Event) -> None:
    with Kv(lab.tls, (_TIMEOUT_S, _TIMEOUT_S)) as kv:
        while not ended.is_set():
            try:
                kv.post(url, "/v3/auth/authenticate", {"name": CLIENT["user"], "password": password})
            except FAILURES:
                ended.wait(_RETRY_S)


def _grow_database(lab: Lab, url: str) -> None:
    """Write a large value. etcd has preallocated its WAL, so it notices a full volume only when the database grows."""
    with Kv(lab.tls, (_TIMEOUT_S, _TIMEOUT_S)) as kv, contextlib.suppress(*FAILURES):
        kv.put(url, "written/ballast", _BALLAST)


def _free_disk(lab: Lab, instance_id: str) -> None:
    with contextlib.suppress(LabError):  # the instance was replaced
        lab.free_disk(instance_id)

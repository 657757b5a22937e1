"""Causes each error that docs/clients.md lists for the Python client, and lets the client wait for its secret."""

import json
import re
import socket
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING, Final

from etcd_aws_cluster.api.clients import user_secret_name
from lab.paths import LabError
from lab.real_clients.applications import LOOPBACK
from lab.real_clients.credentials import reissue
from lab.real_clients.recipes import CLUSTER, documented_errors
from lab.settings import OPERATOR_ROLE

if TYPE_CHECKING:
    from lab import Lab
    from lab.real_clients.host import Host
    from lab.real_clients.python_example import PythonExample

CAUSES: Final = ("The port is closed", "The grant is missing", "The certificate has expired", "The key is forbidden")
EXPIRY_ALERT: Final = "SSLV3_ALERT_CERTIFICATE_EXPIRED"
_KEY: Final = "/shop/probe"
_WAIT_S: Final = 300.0


def check_documented_errors(lab: Lab, example: PythonExample, host: Host) -> None:
    """Cause each failure of the page's table. Changed credentials are in other secrets, which the signer leaves alone.

    Raises:
        LabError: the client's error is not the documented one.
    """
    fields = example.secret.read()
    expired = _store(lab, "expired", {**fields, "cert": reissue(lab, fields["cert"], -1)})

    with _port_that_drops_packets() as port:
        blocked = _store(lab, "blocked", {**fields, "endpoint": f"https://{LOOPBACK}:{port}"})
        requests = (
            (blocked, _KEY, OPERATOR_ROLE),
            (user_secret_name(CLUSTER, "patroni"), _KEY, example.role),
            (expired, _KEY, OPERATOR_ROLE),
            (user_secret_name(CLUSTER, "shop"), "/service/probe", example.role),
        )
        for cause, (secret_name, key, role) in zip(CAUSES, requests, strict=True):
            _require_error(example, host, ("put", secret_name, key, "0"), role, documented_errors()[cause])

    if EXPIRY_ALERT not in (host.folder / "python-errors.log").read_text("utf-8", "replace"):
        raise LabError(f"docs/clients.md says that gRPC logs {EXPIRY_ALERT}, but it has not (logs: {host.folder})")


def _require_error(example: PythonExample, host: Host, arguments: tuple[str, ...], role: str, expected: str) -> None:
    pattern = ".*".join(map(re.escape, expected.split("…")))
    errors = []
    with closing(example.start(host, "errors", *arguments, role=role)) as program:
        for _ in range(3):  # on a busy machine, a request can time out before it gets its real error
            program.send_line()
            errors.append(program.read_line())
            if "DEADLINE_EXCEEDED" not in errors[-1]:
                break
        host.kill("python-errors")
    if not re.fullmatch(f"ConnectionError: {pattern}", errors[-1]):
        raise LabError(f"docs/clients.md has the error {expected!r}, but the client reports {errors[-1]!r}")


def check_waiting_until_ready(lab: Lab, example: PythonExample, host: Host) -> None:
    """Start one request, and only then create its secret, its certificate and its user, as a deployment does.

    The secret has byte order marks, which the client must ignore.

    Raises:
        LabError: the client did not wait for one of them, or its request did not succeed in the end.
    """
    user = "late"
    fields = example.secret.read()
    fields["cert"] = reissue(lab, fields["cert"], 3600, user=user)
    log = host.folder / "python-early.log"

    def wait_for_retry(error: str) -> None:
        lab.wait_for(lambda: re.search(f"Retrying .*{error}", log.read_text("utf-8")), _WAIT_S, f"{error} in {log}")

    with closing(example.start(host, "early", "put", user, _KEY, "inf", role=OPERATOR_ROLE)) as program:
        program.send_line()
        wait_for_retry("ResourceNotFoundException")
        _store(lab, user, {"username": user})
        wait_for_retry("has no certificate yet")
        lab.client("secretsmanager").put_secret_value(SecretId=user, SecretString=_with_byte_order_marks(fields))
        wait_for_retry("PERMISSION_DENIED")
        lab.etcdctl.run("user", "add", user, "--no-password")
        lab.etcdctl.run("user", "grant-role", user, "root")
        lab.wait_for(lambda: lab.etcdctl.run("get", _KEY), _WAIT_S, f"the client's write (log: {log})")
        host.kill("python-early")
    lab.etcdctl.run("user", "delete", user)


def _with_byte_order_marks(fields: Mapping[str, str]) -> str:
    marked = {name: "\ufeff" + fields[name].replace("\n", "\n\ufeff") for name in ("ca", "cert", "key")}
    return "\ufeff" + json.dumps({**fields, **marked})


def _store(lab: Lab, name: str, fields: Mapping[str, str]) -> str:
    lab.client("secretsmanager").create_secret(Name=name, SecretString=json.dumps(fields))
    return name


@contextmanager
def _port_that_drops_packets() -> Iterator[int]:
    """Act like a security group without a rule. Linux drops new connections while a listener's queue is full."""
    with socket.create_server((LOOPBACK, 0), backlog=0) as server, socket.create_connection(server.getsockname()):
        yield server.getsockname()[1]

"""Runs a command or a shell that can use etcd from outside the VPC (docs/connect.md)."""

import math
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from boto3.session import Session

from etcd_aws_cluster.api.payloads import MemberRow

from ..client.certificate import get_certificate
from ..client.health import health
from ..client.status import Status, status_reader
from ..client.tunnel import require_programs, tunnel
from ..console import say
from ..errors import CommandError
from ..subcommand import CLUSTER, PROGRAM, command

_SIGNAL_EXIT_BASE = 128
"""A shell reports a process that a signal has killed with this exit code plus the signal's number."""


@command(
    "connect",
    "run etcdctl or a shell through a Session Manager tunnel, with a certificate",
    CLUSTER,
    PROGRAM,
    examples=["orders -- etcdctl get /a", "orders"],
)
def connect(session: Session, options: Namespace) -> int:
    program = options.program or [os.environ.get("SHELL") or "sh"]
    if os.name != "posix":
        raise CommandError("connect needs Linux or macOS. On Windows, use WSL")
    if shutil.which(program[0]) is None:
        raise CommandError(f"{program[0]} is not on your PATH. etcdctl is at https://github.com/etcd-io/etcd/releases")
    require_programs()

    status = status_reader(session, options.cluster, options.clock)()
    member = _best_member(status)
    if member is None:
        raise CommandError(
            f"no member responds: {options.cluster} is {health(status)}. See etcd-aws status {options.cluster}"
        )

    scheme = status.client_scheme
    port = status.client_port
    # etcdctl refuses to combine DNS discovery with explicit endpoints.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("ETCDCTL_DISCOVERY")}

    # A signal has to raise SystemExit, so that the tunnel is closed and the private key is deleted.
    with (
        _signal_handler((signal.SIGTERM, signal.SIGHUP), _exit_on_signal),
        tempfile.TemporaryDirectory(prefix="etcd-aws-") as folder,
    ):
        if scheme == "https" and status.has_signer:
            variables |= get_certificate(session, options.profile, options.cluster, Path(folder), options.clock)
        with tunnel(session, options.profile, member["instance"] or "", port) as local_port:
            variables["ETCDCTL_ENDPOINTS"] = f"{scheme}://127.0.0.1:{local_port}"
            if not options.program:
                say(
                    f"In this shell, etcdctl uses {options.cluster}. Exit the shell to close the tunnel.",
                    file=sys.stderr,
                )
            return _run(program, variables)


def _best_member(status: Status) -> MemberRow | None:
    """Return the running voter to connect to, if there is one.

    Even without a quorum, a running member can send a snapshot, and serve reads with --consistency=s.
    """
    members = status.members or ()
    voters = [member for member in members if member["instance"] and member["role"] != "learner"]
    return max((voter for voter in voters if voter["running"]), key=_preference, default=None)


def _preference(member: MemberRow) -> tuple[bool, float]:
    """Prefer a healthy member, and then the member with the newest data."""
    lag = math.inf if member["behind"] is None else member["behind"]
    return member["healthy"], -lag


def _run(program: Sequence[str], variables: Mapping[str, str]) -> int:
    """Run a program, and return its exit code as a shell would report it."""
    # Ctrl-C also reaches the program, which decides whether to exit.
    with _signal_handler((signal.SIGINT,), lambda *_: None):
        try:
            code = subprocess.run(program, env=variables, check=False).returncode
        except OSError as error:
            raise CommandError(f"{program[0]} cannot be run: {error.strerror}") from error
    # For a process that a signal has killed, Python returns the signal's number as a negative code.
    return code if code >= 0 else _SIGNAL_EXIT_BASE - code


def _exit_on_signal(number: int, _frame: object) -> None:
    sys.exit(_SIGNAL_EXIT_BASE + number)


@contextmanager
def _signal_handler(signal_numbers: Sequence[int], handler: Any) -> Iterator[None]:  # noqa: ANN401 - as signal.signal
    previous_handlers = {number: signal.signal(number, handler) for number in signal_numbers}
    try:
        yield
    finally:
        for number, previous_handler in previous_handlers.items():
            signal.signal(number, previous_handler)

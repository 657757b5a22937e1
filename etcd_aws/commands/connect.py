"""Runs a command or a shell that can use etcd from outside the VPC (docs/connect.md)."""

from __future__ import annotations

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
from ..client.functions import status_reader
from ..client.health import health, is_running
from ..client.tunnel import require_programs, tunnel
from ..console import say
from ..errors import CommandError
from ..subcommand import CLUSTER, PROGRAM, command

_BY_SIGNAL = 128


@command(
    "connect",
    "run etcdctl or a shell through a Session Manager tunnel, with a certificate",
    CLUSTER,
    PROGRAM,
    examples=["orders -- etcdctl get /a", "orders   # a shell"],
)
def connect(session: Session, options: Namespace) -> int:
    program = options.program or [os.environ.get("SHELL") or "sh"]
    if os.name != "posix":
        raise CommandError("connect needs Linux or macOS. On Windows, use WSL")
    if shutil.which(program[0]) is None:
        raise CommandError(f"{program[0]} is not on your PATH. etcdctl is at https://github.com/etcd-io/etcd/releases")
    require_programs()
    status = status_reader(session, options.cluster)()
    voters = [each for each in status["members"] or () if each["instance"] and each["role"] != "learner"]
    # Without a quorum, a running member can still send a snapshot, and serve reads with --consistency=s.
    member = max(filter(is_running, voters), key=_preference, default=None)
    if member is None:
        raise CommandError(
            f"no member answers: {options.cluster} is {health(status)}. See etcd-aws status {options.cluster}"
        )
    scheme, port = status.get("client_scheme", "https"), status.get("client_port", 2379)
    # etcdctl refuses a second way to find the members.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("ETCDCTL_DISCOVERY")}
    with _handling((signal.SIGTERM, signal.SIGHUP), _exit), tempfile.TemporaryDirectory(prefix="etcd-aws-") as folder:
        if scheme == "https" and status.get("has_signer", True):
            variables |= get_certificate(session, options.profile, options.cluster, Path(folder))
        with tunnel(session, options.profile, member["instance"] or "", port) as local:
            variables["ETCDCTL_ENDPOINTS"] = f"{scheme}://127.0.0.1:{local}"
            if not options.program:
                say(f"In this shell, etcdctl uses {options.cluster}. Leave it to close the tunnel.", file=sys.stderr)
            return _run(program, variables)


def _preference(member: MemberRow) -> tuple[bool, float]:
    """Prefer a healthy member, and then the member with the newest data."""
    lag = math.inf if member["behind"] is None else member["behind"]
    return member["healthy"], -lag


def _run(program: Sequence[str], variables: Mapping[str, str]) -> int:
    """Return the program's exit code as a shell does. It gets Ctrl-C too, and decides what that means."""
    with _handling((signal.SIGINT,), lambda *_: None):
        try:
            code = subprocess.run(program, env=variables, check=False).returncode
        except OSError as error:
            raise CommandError(f"{program[0]} cannot be run: {error.strerror}") from error
    return code if code >= 0 else _BY_SIGNAL - code


def _exit(number: int, _frame: object) -> None:
    sys.exit(_BY_SIGNAL + number)


@contextmanager
def _handling(numbers: Sequence[int], handler: Any) -> Iterator[None]:  # noqa: ANN401 - as signal.signal
    before = {number: signal.signal(number, handler) for number in numbers}
    try:
        yield
    finally:
        for number, earlier in before.items():
            signal.signal(number, earlier)

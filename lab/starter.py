"""Starts the two processes of a lab: the local AWS, and the hosts."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final

from lab import clock, processes
from lab.deployment import ACCESS_KEY_ID, SECRET_ACCESS_KEY
from lab.loopback_only import sealed
from lab.paths import CUT_OFF, ETCDS, ROOT
from lab.private_network import NAMESPACE_VARIABLE
from lab.site import METADATA_PORT, LabState
from tools.etcd import FOLDER

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from socket import socket

AWS_LOG: Final = "local-aws.log"
# Its mounts are its own and end with it; it execs, so the process id stays.
OWN_MOUNTS: Final = ("unshare", "--mount", "--")


def can_mount(directory: Path) -> bool:
    """Whether this process may mount a disk, in a mount namespace of its own."""
    try:
        command = [*OWN_MOUNTS, "mount", "-t", "tmpfs", "probe", str(directory)]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


class Starter:
    """Starts processes, and saves their ids so that other commands can stop them.

    Args:
        state: gets the ids.
        directory: the lab's folder.
        preexec: called in each process before its program.
    """

    def __init__(self, state: LabState, directory: Path, preexec: Callable[[], None] | None) -> None:
        self._state = state
        self._directory = directory
        self._preexec = preexec

    def start_aws(self, python: Path, reservation: socket) -> None:
        """Start the local AWS with MiniStack's own Python environment. It keeps the network's reservation open."""
        temporary = self._directory / "tmp"
        shutil.rmtree(temporary, ignore_errors=True)
        temporary.mkdir(parents=True)
        environment = {
            "PATH": os.pathsep.join([str(python.parent), os.environ.get("PATH", os.defpath)]),
            "LAB_ETCDS": json.dumps([str(self._directory / ETCDS), str(FOLDER)]),
            "LAB_ACCOUNT": self._state.account,
            "HOME": str(temporary),
            "TMPDIR": str(temporary),
            "AWS_ACCESS_KEY_ID": ACCESS_KEY_ID,
            "AWS_SECRET_ACCESS_KEY": SECRET_ACCESS_KEY,
            "AUTH": str(self._state.enforce_iam).lower(),
            # AWS's default. MiniStack would report less on a small machine, which init takes for a new account.
            "LAMBDA_ACCOUNT_CONCURRENCY": "1000",
        }
        for_functions = {**self._clock(), "LAB_CUT_OFF": str(self._directory / CUT_OFF)}
        command: list[str | Path] = [
            *(python, "-m", "local_aws", "--port", str(self._state.aws_port)),
            *("--control-port", str(self._state.control_port), "--metadata-port", str(METADATA_PORT)),
            *("--children", json.dumps(for_functions)),
        ]
        self._start("local-aws", command, environment, ROOT / "lab", AWS_LOG, pass_fds=[reservation.fileno()])

    def start_hosts(self, agent: Path) -> None:
        """Start the hosts' process."""
        command: list[str | Path] = [
            *(sys.executable, "-m", "lab.hosts", "--control", self._state.control_url),
            *("--aws", self._state.aws_endpoint, "--metadata-port", str(METADATA_PORT)),
            *(
                "--folder",
                self._state.plain(self._directory) / "instances",
                "--agent",
                agent,
                "--etcd",
                self._state.etcd,
            ),
            *("--clock", json.dumps(self._clock()), "--etcds", self._directory / ETCDS),
            *(["--links"] if self._state.links else []),
            *(["--small-disks"] if self._state.small_disks else []),
        ]
        if self._state.small_disks:
            command[:0] = OWN_MOUNTS
        environment = {"PATH": os.environ.get("PATH", os.defpath), "HOME": str(self._directory)} | processes.passed_on()
        if NAMESPACE_VARIABLE in os.environ:
            environment[NAMESPACE_VARIABLE] = os.environ[NAMESPACE_VARIABLE]
        self._start("hosts", command, environment, ROOT, "hosts.log")

    def _clock(self) -> dict[str, str]:
        return clock.variables(self._directory) if self._state.clock_steps else {}

    def _start(
        self,
        name: str,
        command: Sequence[str | Path],
        environment: dict[str, str],
        folder: Path,
        log: str,
        *,
        pass_fds: Sequence[int] = (),
    ) -> None:
        _, started = processes.start(
            command,
            log=self._directory / log,
            environment=sealed(environment),
            directory=folder,
            preexec=self._preexec,
            pass_fds=pass_fds,
        )
        self._state.processes[name] = started
        self._state.save(self._directory)

"""Runs client programs as a host in the VPC would: with the VPC's resolver, and without root."""

import os
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from lab import processes
from lab.loopback_only import sealed_go
from lab.paths import LabError
from lab.resolver import Resolver

# PostgreSQL refuses to run as root, and the user namespace saves creating a user. The other namespaces remove all
# child processes and their shared memory when the program is killed.
_ISOLATED: Final = ("unshare", "--map-user=1000", "--map-group=1000", "--ipc", "--pid", "--mount-proc", "--kill-child")


class ClientError(Exception):
    """A client could not do its work."""


class Pipes:
    """The input and output of an interactive program."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        if process.stdin is None or process.stdout is None:
            raise ValueError("the process has no pipes")
        self._input, self._output = process.stdin, process.stdout

    def send_line(self, text: str = "") -> None:
        """Send a line."""
        self._input.write(f"{text}\n".encode())

    def read_line(self) -> str:
        """Wait for a line. It is empty if the program has exited."""
        return self._output.readline().decode().strip()

    def close(self) -> None:
        """Close both pipes."""
        self._input.close()
        self._output.close()


class Host:
    """Starts programs, and stops exactly those.

    Args:
        folder: gets their logs and files.
    """

    def __init__(self, resolver: Resolver, folder: Path) -> None:
        self._resolver = resolver
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self.folder = folder

    def start(
        self,
        name: str,
        command: Sequence[str | Path],
        *,
        directory: Path | None = None,
        environment: Mapping[str, str] | None = None,
        interactive: bool = False,
    ) -> subprocess.Popen[bytes]:
        """Start a program whose log is ``NAME.log``. An interactive one has pipes for its input and output."""
        with (self.folder / f"{name}.log").open("ab") as log:
            self._running[name] = subprocess.Popen(
                self._resolver.command(*_ISOLATED, *command),
                stdin=subprocess.PIPE if interactive else subprocess.DEVNULL,
                stdout=subprocess.PIPE if interactive else log,
                stderr=log,
                bufsize=0,
                cwd=directory or self.folder,
                env={**self._environment(), **(environment or {})},
                start_new_session=True,
                preexec_fn=processes.dies_with_parent,  # noqa: PLW1509 - one system call, no locks
            )
        return self._running[name]

    def run(self, *command: str | Path, timeout_s: float) -> str:
        """Run a short command, and return its output.

        Raises:
            ClientError: it failed or timed out.
        """
        try:
            done = subprocess.run(
                self._resolver.command(*command),
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                cwd=self.folder,
                env=self._environment(),
                timeout=timeout_s,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            raise ClientError(f"{Path(command[0]).name} did not finish within {timeout_s:g} s") from error
        if done.returncode:
            raise ClientError(f"{Path(command[0]).name}: {(done.stderr or done.stdout).strip()[-500:]}")
        return done.stdout

    def require_all_running(self) -> None:
        """Check that no program has exited. Nothing restarts one.

        Raises:
            LabError: one has; the message has the end of its log.
        """
        for name, process in self._running.items():
            if process.poll() is not None:
                log = processes.tail(self.folder / f"{name}.log")
                raise LabError(f"{name} has exited with code {process.returncode}:\n{log}")

    def kill(self, name: str) -> None:
        """Kill one program on purpose."""
        process = self._running.pop(name)
        process.kill()
        process.wait()

    @contextmanager
    def frozen(self, name: str) -> Iterator[None]:
        """Freeze one program with all its threads during the block."""
        group = self._running[name].pid
        os.killpg(group, signal.SIGSTOP)
        try:
            yield
        finally:
            os.killpg(group, signal.SIGCONT)

    def stop(self) -> None:
        """Kill all programs."""
        for process in self._running.values():
            process.kill()
            process.wait()

    def _environment(self) -> dict[str, str]:
        plain = {"PATH": os.defpath, "HOME": str(self.folder), "LC_ALL": "C.UTF-8"}
        return {**sealed_go(plain), "NO_PROXY": ".etcd.internal"}

"""Starts and stops real etcd processes on loopback addresses, for tests."""

from __future__ import annotations

import base64
import functools
import itertools
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from typing import IO, TypeVar

import pytest

from etcd_aws_cdk.settings.etcd_versions import TESTED
from lab.kv import Header, Kv
from lab.processes import is_free
from tools.etcd import NotAtHandError, etcd

_T = TypeVar("_T")

CLIENT_PORT = 2379
PEER_PORT = 2380
V3 = [minor for minor in TESTED if minor >= "3"]
"""The minor versions with the v3 API."""
WAIT_S = 90.0
"""The timeout for anything that etcd does automatically. On an idle machine the slowest of it takes 7 s."""
ANSWER_S = (WAIT_S, WAIT_S)
"""Connect and read timeouts for a client that does not retry."""
TIMEOUT = timedelta(seconds=30)
"""The timeout of the shipped etcd client in tests."""


def find_binary(minor: str) -> Path:
    """Return etcd of a minor version such as 3.5; a test that cannot have it here is skipped."""
    found = _fetched(minor)
    if isinstance(found, str):
        pytest.skip(f"not run: {found}")
    return found


@functools.cache
def _fetched(minor: str) -> Path | str:
    try:
        return etcd(minor) / "etcd"
    except NotAtHandError as error:
        return str(error)


def eventually(ask: Callable[[], _T]) -> _T:
    """Call a function until its result is true, and return that.

    Raises:
        AssertionError: There was none within WAIT_S.
    """
    deadline = time.monotonic() + WAIT_S
    while not (answer := ask()):
        if time.monotonic() > deadline:
            raise AssertionError(f"still {answer!r} after {WAIT_S} s")
        time.sleep(0.05)
    return answer


def change_byte(database: Path, value: bytes) -> None:
    """Change the first byte of a value in a database file. The running etcd reads it then, and does not notice."""
    eventually(lambda: value in database.read_bytes())  # etcd writes it within 0.1 s
    places = [found.start() for found in re.finditer(re.escape(value), database.read_bytes())]
    with database.open("r+b") as file:
        for place in places:  # free pages have old copies
            file.seek(place)
            file.write(bytes([value[0] ^ 1]))


@dataclass
class RealEtcd:
    """Any number of members, each on a loopback address of its own.

    Args:
        binary: Of any version from 3.4.
        directory: Where data and logs go.
        flags: For every member.
        tls: Gives a member's TLS options, by name, from its own name and address. With it all URLs are https.
        plain_peers: Members whose peer URLs are http all the same.
        listen_peer_port: Another port than the advertised one leaves room for a proxy between the members.
    """

    binary: Path
    directory: Path
    flags: Sequence[str] = ()
    tls: Callable[[str, str], Mapping[str, str]] | None = None
    plain_peers: Collection[str] = ()
    listen_peer_port: int = PEER_PORT
    _processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)
    _addresses: dict[str, str] = field(default_factory=dict)

    def peer_url(self, name: str) -> str:
        """Return a member's peer URL; its address is free when first asked for."""
        if name not in self._addresses:
            self._addresses[name] = _free_address()
        scheme = "http" if name in self.plain_peers else self._scheme
        return f"{scheme}://{self._addresses[name]}:{PEER_PORT}"

    def endpoint(self, name: str) -> str:
        """Return a member's client endpoint."""
        self.peer_url(name)
        return f"{self._scheme}://{self._addresses[name]}:{CLIENT_PORT}"

    @property
    def _scheme(self) -> str:
        return "https" if self.tls else "http"

    def form(self, names: Iterable[str], *, token: str = "etcd-1") -> None:  # noqa: S107 - names a cluster
        """Start a new cluster."""
        members = {name: self.peer_url(name) for name in names}
        for name in members:
            self._start(name, _initial_cluster(members), "new", token)

    def join(self, name: str, others: Sequence[tuple[str, str]]) -> None:
        """Start a member that was added; ``others`` are names and peer URLs of the rest."""
        members = {**dict(others), name: self.peer_url(name)}
        self._start(name, _initial_cluster(members), "existing", "etcd-1")

    def kill(self, name: str) -> None:
        """Kill a member as a power failure would."""
        process = self._processes.pop(name)
        process.kill()
        process.wait(WAIT_S)

    def restart(self, name: str) -> None:
        """Start a member that was killed, with its data."""
        self._start(name, _initial_cluster({name: self.peer_url(name)}), "existing", "etcd-1")

    def hang(self, name: str) -> None:
        """Freeze a member's process, and wait until it is frozen."""
        process = self._processes[name]
        process.send_signal(signal.SIGSTOP)
        # The signal stops all threads once one of them has run, and on a busy machine others may serve until then.
        eventually(lambda: _is_stopped(process.pid))

    def resume(self, name: str) -> None:
        """Let a hung member go on."""
        self._processes[name].send_signal(signal.SIGCONT)

    def pid(self, name: str) -> int:
        """Return the ID of a member's process."""
        return self._processes[name].pid

    def is_running(self, name: str) -> bool:
        """Whether the member's process is there."""
        return name in self._processes and self._processes[name].poll() is None

    def fragment(self, name: str) -> None:
        """Write a megabyte and delete it, which leaves free space in the database files of all members."""
        key = {"key": base64.b64encode(b"large").decode()}
        with Kv(timeout_s=ANSWER_S) as kv:
            kv.post(self.endpoint(name), "/v3/kv/put", key | {"value": base64.b64encode(bytes(1_000_000)).decode()})
            deleted = Header.of(kv.post(self.endpoint(name), "/v3/kv/deleterange", key))
            kv.post(self.endpoint(name), "/v3/kv/compaction", {"revision": deleted.revision, "physical": True})

    def damage(self, name: str, value: bytes) -> None:
        """Change a byte of a stored value in a member's database file."""
        change_byte(self.directory / f"{name}.data" / "member" / "snap" / "db", value)

    def discard(self, name: str) -> None:
        """Kill a member if it runs, and delete its data: etcd reserves 128 MB even when it is empty. Its log stays."""
        if name in self._processes:
            self.kill(name)
        shutil.rmtree(self.directory / f"{name}.data", ignore_errors=True)

    def close(self) -> None:
        """Discard all members, and release their addresses."""
        for name in self._addresses:
            self.discard(name)
        _taken.difference_update(self._addresses.values())
        self._addresses.clear()

    def _start(self, name: str, initial_cluster: str, state: str, token: str) -> None:
        peer, client = self.peer_url(name), self.endpoint(name)
        command = [
            *_die_with_parent(),
            str(self.binary),
            *("--name", name),
            *("--data-dir", str(self.directory / f"{name}.data")),
            *("--listen-peer-urls", peer.replace(f":{PEER_PORT}", f":{self.listen_peer_port}")),
            *("--initial-advertise-peer-urls", peer),
            *("--listen-client-urls", client),
            *("--advertise-client-urls", client),
            *("--initial-cluster", initial_cluster),
            *("--initial-cluster-state", state),
            *("--initial-cluster-token", token),
            *self.flags,
            *self._tls_flags(name),
        ]
        with self._log(name) as log:
            self._processes[name] = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def _tls_flags(self, name: str) -> Iterable[str]:
        options = self.tls(name, self._addresses[name]) if self.tls else {}
        return (f"--{option}={value}" for option, value in options.items())

    def _log(self, name: str) -> IO[bytes]:
        return (self.directory / f"{name}.log").open("ab")


def _initial_cluster(peer_urls: dict[str, str]) -> str:
    return ",".join(f"{name}={url}" for name, url in peer_urls.items())


def _die_with_parent() -> list[str]:
    setpriv = shutil.which("setpriv")
    return [setpriv, "--pdeathsig", "KILL"] if setpriv else []


def _is_stopped(pid: int) -> bool:
    stats = Path(f"/proc/{pid}/task").glob("*/stat")
    return all(each.read_text().rpartition(")")[2].split()[0] == "T" for each in stats)


_hosts = itertools.count(1)
_taken: set[str] = set()


def _free_address() -> str:
    """Return an address whose etcd ports are free. Each process has its own range, outside the labs' networks."""
    for number in itertools.islice(_hosts, 250):
        address = f"127.{1 + os.getpid() % 32}.{os.getpid() // 32 % 256}.{number % 250 + 1}"
        if address not in _taken and all(is_free(address, port) for port in (CLIENT_PORT, PEER_PORT)):
            _taken.add(address)
            return address
    raise AssertionError("no address is free")

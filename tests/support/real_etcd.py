"""Starts and stops real etcd processes on loopback addresses, for tests."""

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
from typing import IO

import pytest

from etcd_aws_cdk.settings.etcd_versions import TESTED
from lab.client_tls import ClientTls
from lab.kv import Header, Kv
from lab.processes import is_free
from tools.etcd import NotAtHandError, etcd

CLIENT_PORT = 2379
PEER_PORT = 2380
V3 = [minor for minor in TESTED if minor >= "3"]
"""The minor versions with the v3 API."""
WAIT_S = 90.0
"""The timeout for anything that etcd does automatically. On an idle machine, the slowest step takes 7 s."""
REQUEST_TIMEOUTS_S = (WAIT_S, WAIT_S)
"""Connect and read timeouts for a client that does not retry."""
TIMEOUT = timedelta(seconds=30)
"""The timeout of the shipped etcd client in tests."""


def find_binary(minor: str) -> Path:
    """Return the etcd binary of a minor version such as 3.5. Skip the test if it cannot be fetched or built."""
    binary = _fetch(minor)
    if isinstance(binary, NotAtHandError):
        pytest.skip(f"not run: {binary}")
    return binary


@functools.cache
def _fetch(minor: str) -> Path | NotAtHandError:
    """Return the error instead of raising it, so that the cache keeps it too."""
    try:
        return etcd(minor) / "etcd"
    except NotAtHandError as error:
        return error


def eventually[T](probe: Callable[[], T]) -> T:
    """Call a function until its result is true, and return that result.

    Raises:
        AssertionError: The result is still false after ``WAIT_S``.
    """
    deadline = time.monotonic() + WAIT_S
    while not (result := probe()):
        if time.monotonic() > deadline:
            raise AssertionError(f"still {result!r} after {WAIT_S} s")
        time.sleep(0.05)
    return result


def change_byte(database: Path, value: bytes, endpoint: str, tls: ClientTls | None = None) -> None:
    """Change the first byte of a value in a running member's database file. The member then serves the changed value.

    An open transaction can hold a copy of the value in memory, and its commit then undoes the change.
    """

    def offsets_after_commit() -> list[int]:
        with Kv(tls, REQUEST_TIMEOUTS_S) as kv:
            kv.post(endpoint, "/v3/maintenance/hash", {})  # etcd commits before it hashes the file
        return [match.start() for match in re.finditer(re.escape(value), database.read_bytes())]

    offsets = eventually(offsets_after_commit)
    while offsets:
        # Free pages have old copies of the value, so change every occurrence.
        with database.open("r+b") as file:
            for offset in offsets:
                file.seek(offset)
                file.write(bytes([value[0] ^ 1]))
        offsets = offsets_after_commit()


@dataclass
class RealEtcd:
    """Runs any number of members, each on its own loopback address. The methods take member names.

    Args:
        binary: The etcd program.
        directory: The folder for the members' data and logs.
        flags: Additional flags for every member.
        tls: Returns the TLS options for a member's name and address. If it is set, all URLs are https.
        plain_peers: The members whose peer URLs are http despite ``tls``.
        listen_peer_port: If this is not the advertised port, a proxy can listen there.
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
        scheme = "http" if name in self.plain_peers else self._scheme
        return f"{scheme}://{self._address(name)}:{PEER_PORT}"

    def endpoint(self, name: str) -> str:
        return f"{self._scheme}://{self._address(name)}:{CLIENT_PORT}"

    def _address(self, name: str) -> str:
        """Return a member's address. A new name gets a free one."""
        if name not in self._addresses:
            self._addresses[name] = free_address()
        return self._addresses[name]

    @property
    def _scheme(self) -> str:
        return "https" if self.tls else "http"

    def form(self, names: Iterable[str], *, token: str = "etcd-1") -> None:  # noqa: S107 - names a cluster
        """Start a new cluster."""
        members = {name: self.peer_url(name) for name in names}
        for name in members:
            self._start(name, _initial_cluster(members), "new", token)

    def join(self, name: str, others: Sequence[tuple[str, str]]) -> None:
        """Start a member that was added. ``others`` has the name and the peer URL of each other member."""
        members = {**dict(others), name: self.peer_url(name)}
        self._start(name, _initial_cluster(members), "existing", "etcd-1")

    def start_proxy(self, name: str, members: Iterable[str]) -> None:
        """Start a proxy for these members. etcd has proxies up to 3.5."""
        peer_urls = {member: self.peer_url(member) for member in members}
        self._start(name, _initial_cluster(peer_urls), "existing", "etcd-1", "--proxy=on")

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
        # The signal takes effect when one thread handles it. On a busy machine, the others may serve until then.
        eventually(lambda: _is_frozen(process.pid))

    def resume(self, name: str) -> None:
        """Let a frozen member continue."""
        self._processes[name].send_signal(signal.SIGCONT)

    def pid(self, name: str) -> int:
        return self._processes[name].pid

    def is_running(self, name: str) -> bool:
        return name in self._processes and self._processes[name].poll() is None

    def fragment(self, name: str) -> None:
        """Write a megabyte and delete it, which leaves free space in the database files of all members."""
        endpoint = self.endpoint(name)
        key = base64.b64encode(b"large").decode()
        value = base64.b64encode(bytes(1_000_000)).decode()
        with Kv(timeout_s=REQUEST_TIMEOUTS_S) as kv:
            kv.post(endpoint, "/v3/kv/put", {"key": key, "value": value})
            deletion = Header.of(kv.post(endpoint, "/v3/kv/deleterange", {"key": key}))
            kv.post(endpoint, "/v3/kv/compaction", {"revision": deletion.revision, "physical": True})

    def damage(self, name: str, value: bytes) -> None:
        """Change a byte of a stored value in a member's database file."""
        change_byte(self.directory / f"{name}.data" / "member" / "snap" / "db", value, self.endpoint(name))

    def discard(self, name: str) -> None:
        """Kill a member if it runs, and delete its data, which takes at least 128 MB. Its log stays."""
        if name in self._processes:
            self.kill(name)
        shutil.rmtree(self.directory / f"{name}.data", ignore_errors=True)

    def close(self) -> None:
        """Discard all members, and release their addresses."""
        for name in self._addresses:
            self.discard(name)
        _taken_addresses.difference_update(self._addresses.values())
        self._addresses.clear()

    def _start(self, name: str, initial_cluster: str, state: str, token: str, *flags: str) -> None:
        peer_url = self.peer_url(name)
        endpoint = self.endpoint(name)
        listen_peer_url = peer_url.replace(f":{PEER_PORT}", f":{self.listen_peer_port}")
        command = [
            *_die_with_parent(),
            str(self.binary),
            *("--name", name),
            *("--data-dir", str(self.directory / f"{name}.data")),
            *("--listen-peer-urls", listen_peer_url),
            *("--initial-advertise-peer-urls", peer_url),
            *("--listen-client-urls", endpoint),
            *("--advertise-client-urls", endpoint),
            *("--initial-cluster", initial_cluster),
            *("--initial-cluster-state", state),
            *("--initial-cluster-token", token),
            *self.flags,
            *flags,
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
    """Return a prefix for a command, so that no member outlives a test run that is killed."""
    setpriv = shutil.which("setpriv")
    return [setpriv, "--pdeathsig", "KILL"] if setpriv else []


def _is_frozen(pid: int) -> bool:
    """Whether a signal has stopped all threads of a process."""
    for stat in Path(f"/proc/{pid}/task").glob("*/stat"):
        fields_after_name = stat.read_text().rpartition(")")[2].split()
        if fields_after_name[0] != "T":
            return False
    return True


_host_numbers = itertools.count(1)
_taken_addresses: set[str] = set()


def free_address() -> str:
    """Return an address whose etcd ports are free. Each process has its own range, outside the labs' networks."""
    pid = os.getpid()
    network = f"127.{1 + pid % 32}.{pid // 32 % 256}"
    for number in itertools.islice(_host_numbers, 250):
        address = f"{network}.{number % 250 + 1}"
        if address not in _taken_addresses and all(is_free(address, port) for port in (CLIENT_PORT, PEER_PORT)):
            _taken_addresses.add(address)
            return address
    raise AssertionError("no address is free")

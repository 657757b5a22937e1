"""etcd without this project: three processes and a script that calls etcd's API."""

import os
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self

import requests

from benchmarks.credentials import Credentials
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.login import Login
from lab import processes
from lab.kv import FAILURES, Kv

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_TIMEOUT_S: Final = 60.0
_RETRY_S: Final = 0.01
_CLIENT_TIMEOUT: Final = timedelta(minutes=2)


@dataclass(frozen=True)
class _Member:
    name: str
    client_url: str
    peer_url: str
    http_url: str | None


class ByHand:
    """A cluster of three. A context manager: its processes end with it.

    Args:
        folder: for data and logs.
        etcd: the etcd binary.
        flags: for every member.
        secure: use mutual TLS and authentication, as the stack's cluster does.
        http_port: give the JSON gateway a separate port, so that :meth:`urls` serve only gRPC. Of the procedures,
            only :meth:`form` supports this.
    """

    def __init__(
        self, folder: Path, etcd: Path, flags: Sequence[str] = (), *, secure: bool = True, http_port: bool = False
    ) -> None:
        self.tls = Credentials(folder / "credentials") if secure else None
        self._folder = folder
        self._etcd = etcd
        self._flags = [*flags, *self.tls.member_flags()] if self.tls else flags
        self._has_http_port = http_port
        self._kv = Kv(self.tls)
        self._started = 0
        self._members: list[_Member] = []
        self._processes: dict[str, processes.Started] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for each in self._processes.values():
            processes.kill(each)
        self._processes.clear()

    def urls(self) -> list[str]:
        """The client URLs of the members."""
        return [each.client_url for each in self._members]

    def pids(self) -> list[int]:
        """The process IDs of the members."""
        return [process.pid for process in self._processes.values()]

    def client_flags(self) -> list[str]:
        """The flags that etcdctl and etcd's benchmark tool need for this cluster."""
        return self.tls.client_flags() if self.tls else []

    def functions_client(self) -> EtcdClient:
        """The client that the stack's functions use, for this cluster."""
        tls = self.tls
        if tls is None:
            return EtcdClient(connect_timeout=_CLIENT_TIMEOUT, read_timeout=_CLIENT_TIMEOUT)
        return EtcdClient(
            connect_timeout=_CLIENT_TIMEOUT,
            read_timeout=_CLIENT_TIMEOUT,
            tls=tls.context,
            grpc_tls=tls.context,
            login=Login(lambda: tls.user),
        )

    def metric(self, url: str, name: str) -> float:
        """Return one of a member's metrics."""
        with requests.Session() as session:
            session.trust_env = False
            if self.tls:
                files = self.tls.files
                session.verify = str(files.ca)
                session.cert = (str(files.certificate), str(files.key))
            metrics = session.get(f"{url}/metrics", timeout=_CLIENT_TIMEOUT.total_seconds()).text
        return float(metrics.partition(f"\n{name} ")[2].split()[0])

    def form(self) -> float:
        """Form a new cluster. Return the seconds until every member has served a linearizable read.

        Authentication is enabled after that time is taken.
        """
        self.__exit__()
        self._members = self._new_members(3)
        began = time.monotonic()
        for each in self._members:
            self._start(each, self._members, "new")
        for each in self._members:
            self._wait_until_it_serves(each)
        took_s = time.monotonic() - began

        if self.tls:
            self._enable_authentication(self.tls)
        return took_s

    def replace(self, *, leader: bool) -> float:
        """Kill a member and replace it at once. Return the seconds until the new one has served a read."""
        leading, ids = self._leader(), self._ids()
        victim = next(each for each in self._members if (ids[each.name] == leading) is leader)
        self._members.remove(victim)
        processes.kill(self._processes.pop(victim.name))
        began = time.monotonic()
        self._leader()
        self._retry("/v3/cluster/member/remove", {"ID": ids[victim.name]})
        self._add_member()
        return time.monotonic() - began

    def refresh(self) -> float:
        """Replace all members, a new one first each time; returns the seconds that it took."""
        began = time.monotonic()
        for old in list(self._members):
            self._add_member()
            ids = self._ids()
            if self._leader() == ids[old.name]:
                move_leadership(self._kv, self.urls())
            self._members.remove(old)
            self._retry("/v3/cluster/member/remove", {"ID": ids[old.name]})
        return time.monotonic() - began

    def repair_leader(self) -> None:
        """Treat the leader as corrupt: block writes, compare, save both variants, remove it, and resume writes."""
        leader_url = self.leader_url()
        corrupt = next(member for member in self._members if member.client_url == leader_url)
        corrupt_id = self._ids()[corrupt.name]

        self._retry("/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "CORRUPT"})
        for member in self._members:
            self._retry("/v3/maintenance/hashkv", {}, member)
        self.save(self._folder / "corrupt.db")
        move_leadership(self._kv, self.urls())
        self._members.remove(corrupt)
        self.save(self._folder / "correct.db")
        self._retry("/v3/cluster/member/remove", {"ID": corrupt_id})
        self._retry("/v3/maintenance/alarm", {"action": "DEACTIVATE", "alarm": "CORRUPT"})

    def save(self, snapshot: Path, upload: Callable[[Path], object] = lambda _: None) -> float:
        """Take a snapshot of the leader with etcdctl, and upload it. Return the seconds that it took."""
        url = self.leader_url()
        began = time.monotonic()
        self._run("etcdctl", f"--endpoints={url}", *self.client_flags(), "snapshot", "save", str(snapshot))
        upload(snapshot)
        return time.monotonic() - began

    def restore(self, snapshot: Path, download: Callable[[Path], object] | None = None) -> float:
        """Kill all members and restore three new ones in parallel. Return the seconds until each has served a read.

        With ``download``, each member gets a copy of its own, as on three hosts.
        """
        self.__exit__()
        for each in self._members:
            shutil.rmtree(self._folder / each.name)
        began = time.monotonic()
        self._members = self._new_members(3)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: self._restore(each, snapshot, download), self._members))
        for each in self._members:  # not in the pool: a process dies with the thread that started it
            self._start(each, self._members, "new")
        for each in self._members:
            self._wait_until_it_serves(each)
        return time.monotonic() - began

    def leader_url(self) -> str:
        """Return the client URL of the leader."""
        return find_leader(self._kv, self.urls())[1][self._leader()]

    def give_one_processor(self, url: str) -> None:
        """Leave the first processor to one member. The others and this process share the second."""
        os.sched_setaffinity(0, {1})
        for each in self._members:
            for thread in Path(f"/proc/{self._processes[each.name].pid}/task").iterdir():
                os.sched_setaffinity(int(thread.name), {0 if each.client_url == url else 1})

    def _enable_authentication(self, credentials: Credentials) -> None:
        user = credentials.user
        self._retry("/v3/auth/user/add", {"name": "root", "options": {"no_password": True}})
        self._retry("/v3/auth/user/add", {"name": user.name, "password": user.password})
        for name in ("root", user.name):
            self._retry("/v3/auth/user/grant", {"user": name, "role": "root"})
        self._retry("/v3/auth/enable", {})

    def _restore(self, member: _Member, snapshot: Path, download: Callable[[Path], object] | None) -> None:
        if download:
            snapshot = self._folder / member.name / "snapshot.db"
            snapshot.parent.mkdir()
            download(snapshot)
        urls = ("--initial-cluster", _urls(self._members), "--initial-advertise-peer-urls", member.peer_url)
        data = str(self._folder / member.name / "data")
        self._run("etcdutl", "snapshot", "restore", str(snapshot), "--data-dir", data, "--name", member.name, *urls)

    def _run(self, program: str, *arguments: str) -> None:
        subprocess.run([self._etcd.with_name(program), *arguments], check=True, capture_output=True)

    def _add_member(self) -> None:
        (new,) = self._new_members(1)
        added = self._retry("/v3/cluster/member/add", {"peerURLs": [new.peer_url], "isLearner": True})
        self._start(new, [*self._members, new], "existing")
        # A follower forwards a promotion to the leader without the client's certificate, so it would be refused.
        leader_url = self.leader_url()
        leader = next(member for member in self._members if member.client_url == leader_url)
        self._retry("/v3/cluster/member/promote", {"ID": added["member"]["ID"]}, leader)
        self._wait_until_it_serves(new)
        self._members.append(new)

    def _new_members(self, count: int) -> list[_Member]:
        ports = processes.free_ports(3 * count)  # in one call, or two members could get the same port
        return [self._new_member(*ports[first : first + 3]) for first in range(0, len(ports), 3)]

    def _new_member(self, client: int, peer: int, http: int) -> _Member:
        self._started += 1
        host = "https://127.0.0.1" if self.tls else "http://127.0.0.1"
        http_url = f"{host}:{http}" if self._has_http_port else None
        return _Member(f"member-{self._started}", f"{host}:{client}", f"{host}:{peer}", http_url)

    def _start(self, member: _Member, members: Sequence[_Member], state: str) -> None:
        folder = self._folder / member.name
        folder.mkdir(parents=True, exist_ok=True)
        options = {
            "name": member.name,
            "data-dir": folder / "data",
            "listen-client-urls": member.client_url,
            "advertise-client-urls": member.client_url,
            "listen-peer-urls": member.peer_url,
            "initial-advertise-peer-urls": member.peer_url,
            "initial-cluster": _urls(members),
            "initial-cluster-state": state,
        }
        if member.http_url:
            options["listen-client-http-urls"] = member.http_url
        _, self._processes[member.name] = processes.start(
            [self._etcd, *(f"--{name}={value}" for name, value in options.items()), *self._flags],
            log=folder / "etcd.log",
            environment=processes.passed_on(),
            directory=folder,
            preexec=processes.dies_with_parent,
        )

    def _wait_until_it_serves(self, member: _Member) -> None:
        self._retry("/v3/kv/range", {"key": "YQ=="}, member)

    def _retry(self, path: str, body: dict[str, Any], member: _Member | None = None) -> dict[str, Any]:
        """Call the oldest member until it agrees: a member refuses changes until it has had a quorum for 5 s."""
        member = member or self._members[0]
        deadline = time.monotonic() + _TIMEOUT_S
        while True:
            try:
                return self._kv.post(member.http_url or member.client_url, path, body, (_TIMEOUT_S, _TIMEOUT_S))
            except requests.RequestException:
                if time.monotonic() >= deadline:
                    raise
                time.sleep(_RETRY_S)

    def _ids(self) -> dict[str, str]:
        return {each["name"]: each["ID"] for each in self._retry("/v3/cluster/member/list", {})["members"]}

    def _leader(self) -> str:
        """Wait for a leader among the members, and return its id."""
        deadline = time.monotonic() + _TIMEOUT_S
        while time.monotonic() < deadline:
            leader, _ = find_leader(self._kv, self.urls())
            if leader:
                return leader
            time.sleep(_RETRY_S)
        raise TimeoutError("no member leads")


def _urls(members: Sequence[_Member]) -> str:
    return ",".join(f"{each.name}={each.peer_url}" for each in members)


def find_leader(kv: Kv, urls: Sequence[str]) -> tuple[str, dict[str, str]]:
    """Return the id of the member that says it leads (empty if none does), and the URLs of all by their ids."""
    leader, found = "", {}
    for url in urls:
        try:
            status = kv.post(url, "/v3/maintenance/status", {})
        except FAILURES:
            continue
        member = status["header"]["member_id"]
        found[member] = url
        if status.get("leader") == member:
            leader = member
    return leader, found


def move_leadership(kv: Kv, urls: Sequence[str]) -> None:
    """Transfer leadership to the last other member of the list."""
    leader, found = find_leader(kv, urls)
    target = [each for each in found if each != leader][-1]
    kv.post(found[leader], "/v3/maintenance/transfer-leadership", {"targetID": target})

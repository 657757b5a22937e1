"""Runs the same tests against the fake etcd and against real etcd of each version. Each of these is a ``World``."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Protocol

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import Member, MemberStatus
from etcd_aws_cluster.core.ports import EtcdApi
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.v2 import V2Api
from tests.fakes.etcd_hosts import endpoint_of
from tests.fakes.etcd_rules import MEMBER_NOT_FOUND, UNHEALTHY_CLUSTER, V2_REJECTION
from tests.fakes.fake_membership import FakeEtcd
from tests.support.real_etcd import RealEtcd, eventually, find_binary

_numbers = itertools.count(1)


class Hosts(Protocol):
    """What can be done to etcd's processes, fake or real."""

    def peer_url(self, name: str) -> str: ...
    def endpoint(self, name: str) -> str: ...
    def form(self, names: list[str], *, token: str) -> None: ...
    def join(self, name: str, others: list[tuple[str, str]]) -> None: ...
    def kill(self, name: str) -> None: ...
    def discard(self, name: str) -> None: ...
    def hang(self, name: str) -> None: ...
    def resume(self, name: str) -> None: ...
    def is_running(self, name: str) -> bool: ...
    def fragment(self, name: str) -> None: ...


class FakeHosts:
    """The fake's processes, with the same methods as ``RealEtcd``."""

    def __init__(self, etcd: FakeEtcd) -> None:
        self._etcd = etcd
        self._addresses: dict[str, str] = {}

    def peer_url(self, name: str) -> str:
        return f"http://{self._addresses.setdefault(name, f'10.0.0.{len(self._addresses) + 1}')}:2380"

    def endpoint(self, name: str) -> str:
        return endpoint_of(self.peer_url(name))

    def form(self, names: list[str], *, token: str) -> None:
        self._etcd.form({name: self.peer_url(name) for name in names}, token=token)

    def join(self, name: str, others: list[tuple[str, str]]) -> None:
        assert self._etcd.start(name, self.peer_url(name))
        self._etcd.catch_up(name)

    def kill(self, name: str) -> None:
        self._etcd.stop(name)

    def discard(self, name: str) -> None:
        if self.is_running(name):
            self.kill(name)

    def hang(self, name: str) -> None:
        self._etcd.hang(self.endpoint(name))

    def resume(self, name: str) -> None:
        self._etcd.heal(self.endpoint(name))

    def is_running(self, name: str) -> bool:
        return self._etcd.processes[name].is_running

    def fragment(self, name: str) -> None:
        self._etcd.fragment(self._etcd.cluster_of(name), free_bytes=1_000_000)


@dataclass
class World:
    """A ``EtcdApi`` and the etcd processes that it talks to."""

    api: EtcdApi
    hosts: Hosts
    started: list[str] = field(default_factory=list)

    def a_cluster(self, size: int) -> Cluster:
        """Form a new cluster and wait until all its members answer."""
        number = next(_numbers)
        names = [f"c{number}-{i}" for i in range(1, size + 1)]
        self.hosts.form(names, token=f"cluster-{number}" if number > 1 else "etcd-1")
        self.started += names
        cluster = Cluster(self, names)
        eventually(lambda: all(cluster.read(name).is_linearizable for name in names))
        return cluster

    def close(self) -> None:
        """Discard the members that were started here."""
        for name in self.started:
            self.hosts.discard(name)


@dataclass
class Cluster:
    """A cluster as ``EtcdApi`` shows it. The methods take member names."""

    world: World
    names: list[str]

    def read(self, name: str) -> MemberStatus:
        return self.world.api.read(self.world.hosts.endpoint(name))

    @property
    def endpoint(self) -> str:
        return self.world.hosts.endpoint(self.names[0])

    def members(self) -> dict[str, Member]:
        """Return the member list, by peer URL."""
        members = eventually(lambda: self.read(self.names[0]).members)
        assert members is not None
        return {m.peer_urls[0]: m for m in members}

    def member(self, name: str) -> Member:
        return self.members()[self.world.hosts.peer_url(name)]

    def leader(self) -> str:
        """Return the leader's name."""
        return eventually(
            lambda: next((n for n in self.names if (r := self.read(n)).leader_id == r.member_id is not None), "")
        )

    def followers(self) -> list[str]:
        leader = self.leader()
        return [name for name in self.names if name != leader]

    def add(self, name: str, *, as_learner: bool = True) -> None:
        """Add a member, as soon as etcd finds the cluster healthy for long enough."""
        hosts, api = self.world.hosts, self.world.api
        when_accepted(lambda: api.add_member(self.endpoint, hosts.peer_url(name), as_learner=as_learner))

    def start(self, name: str) -> None:
        """Start a member that was added, and wait until the member list has its name."""
        others = [(m.name or "unstarted", url) for url, m in self.members().items()]
        hosts = self.world.hosts
        hosts.join(name, [other for other in others if other[1] != hosts.peer_url(name)])
        self.world.started.append(name)
        eventually(lambda: self.member(name).is_started)

    def restore(self) -> None:
        """Remove the members that a test has added."""
        for url, member in self.members().items():
            if url not in {self.world.hosts.peer_url(name) for name in self.names}:
                when_accepted(partial(self.world.api.remove_member, self.endpoint, member.member_id))
        eventually(lambda: len(self.members()) == len(self.names))
        for name in set(self.world.started) - set(self.names):
            self.world.hosts.discard(name)


def when_accepted(change: Callable[[], None]) -> None:
    """Make a change, and retry it while etcd is not ready for it."""

    def attempt() -> bool:
        try:
            change()
        except EtcdError as error:
            if error.message in {UNHEALTHY_CLUSTER, V2_REJECTION, MEMBER_NOT_FOUND} or error.is_learner_behind:
                return False
            raise
        return True

    eventually(attempt)


def new_host_name() -> str:
    """Return the name of a host that was never seen before."""
    return f"new-{next(_numbers)}"


class V2Client(EtcdClient):
    """Speaks v2 to an etcd 3.x that serves it."""

    def _api(self, endpoint: str) -> V2Api:
        return V2Api(self._transport, self.versions(endpoint), self._login)


def _client(kind: type[EtcdClient], timeout_s: float) -> EtcdClient:
    timeout = timedelta(seconds=timeout_s)
    return kind(connect_timeout=timeout, read_timeout=timeout)


class Worlds:
    """Real etcd of each version, started once: etcd takes 5 s before it accepts the first change."""

    def __init__(self, tmp_path_factory: pytest.TempPathFactory) -> None:
        self._tmp_path_factory = tmp_path_factory
        self._real: dict[str, RealEtcd] = {}
        self._shared: dict[str, Cluster] = {}
        self._clients: list[EtcdClient] = []

    def world(self, case: str, *, timeout_s: float = 5.0) -> World:
        """Return the world of a case such as ``v3 3.6``. The timeout is short, because some members will not answer."""
        kind, _, version = case.partition(" ")
        if kind.startswith("fake"):
            etcd = FakeEtcd(version=version, speaks_v2=kind == "fake-v2")
            return World(etcd, FakeHosts(etcd))
        if version not in self._real:
            binary = find_binary(version)
            flags = ["--enable-v2"] if version in {"3.4", "3.5"} else []
            self._real[version] = RealEtcd(binary, self._directory(version), flags)
        self._clients.append(_client(V2Client if kind == "v2" else EtcdClient, timeout_s))
        return World(self._clients[-1], self._real[version])

    def shared(self, case: str) -> Cluster:
        """Return a cluster of three that tests share. A test that changes it must restore it."""
        kind, _, version = case.partition(" ")
        world = self.world(case, timeout_s=30.0)
        if kind.startswith("fake"):
            return world.a_cluster(3)
        if version not in self._shared:
            self._shared[version] = world.a_cluster(3)
        return Cluster(world, self._shared[version].names)

    def close(self) -> None:
        for client in self._clients:
            client.close()
        for etcd in self._real.values():
            etcd.close()

    def _directory(self, version: str) -> Path:
        return self._tmp_path_factory.mktemp(f"etcd-{version}-")

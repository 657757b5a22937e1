"""The etcd processes behind ``FakeEtcd``: their data, their connections and their leader."""

from __future__ import annotations

import hashlib
import itertools
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from urllib.parse import urlsplit

from etcd_aws_cluster.core.facts.model import ClusterId, DataHash, Member, MemberId
from etcd_aws_cluster.core.ports import Clock
from tests.fakes.etcd_counters import WRITES_PER_S, Counters

NO_MEMBER = MemberId(0)
CONTROLLER = "the controller"
"""The functions' end of a link, for ``EtcdHosts.cut``."""
FAST_SYNC_S = 0.002
ELECTION_TIMEOUT_S = 1.0
"""A leader sends no heartbeats while it syncs. If a sync takes this long, a faster voter is elected."""
REQUEST_TIMEOUT_S = 7.0
"""etcd's own limit for a write."""
MAX_OPEN_FILES = 65_536
_SYNCS_PER_WRITE = 1.5
"""A write waits for the sync that is running, and then for its own."""
_SYNCS_PER_WRITE_WHILE_LAGGING = (2.5, 3.2, 4.0, 3.2, 2.5, 4.0, 3.2)
"""A follower that is slower than the majority has a backlog, so a request waits for more syncs, and the number varies.

With syncs of 1.5 s, real etcd needs about 4.8 s, and some requests miss a limit of 5 s. Each value lasts for a second.
"""


@cache
def endpoint_of(peer_url: str) -> str:
    """Return the client endpoint of the member with that peer URL."""
    parts = urlsplit(peer_url)
    return f"{parts.scheme}://{parts.hostname}:2379"


@dataclass(eq=False)
class RaftCluster:
    """What the members agree on.

    Attributes:
        data: What clients have written.
        in_sync: The members that the leader has seen catch up. A new leader clears it; a member's death does not.
        steady_writes: How many writes of the clients that write steadily were committed. They only move counters.
        is_stalled: The leader's heartbeats arrive, but its log entries do not. Quorum reads succeed, and writes fail.
    """

    token: str
    cluster_id: ClusterId
    members: dict[MemberId, Member]
    removed: set[MemberId] = field(default_factory=set)
    have_run: set[MemberId] = field(default_factory=set)
    in_sync: set[MemberId] = field(default_factory=set)
    leader_id: MemberId | None = None
    term: int = 1
    index: int = 10
    steady_writes: int = 0
    data: frozenset[str] = frozenset()
    compact_revision: int = -1
    is_stalled: bool = False

    @property
    def voters(self) -> list[Member]:
        return [m for m in self.members.values() if not m.is_learner]


@dataclass(eq=False)
class FakeEtcdProcess:
    """One etcd on its host, and its data directory.

    Attributes:
        cluster: The cluster that its data belongs to; None if the directory is empty.
        may_serve: Whether it may publish its name and serve clients; real etcd can need 7 s for that.
        is_ready: It serves clients, which needs a quorum once after its start.
        is_caught_up: It has the leader's whole log.
        deaf_to: A peer that this process cannot reach, although the leader can.
        damage: 0 for correct data. Any other number identifies a corruption, which copies of the database inherit.
        copies: How many copies of its leader's database it has got since its start.
        compacted: The checksums of its data at each compaction since its start.
        started: The event number of its last start. Compare it with another's ``hung`` to see which came first.
        started_at: The time of its last start.
        sync_s: How long its disk takes for a sync. It is infinite if the disk hangs.
        is_accept_queue_full: The kernel opens no more connections for it.
        known_leader: The leader that it reports. A process whose disk hangs learns of no change.
    """

    name: str
    peer_url: str
    cluster: RaftCluster | None = None
    member_id: MemberId = NO_MEMBER
    is_running: bool = False
    is_hung: bool = False
    is_partitioned: bool = False
    is_unreachable: bool = False
    may_serve: bool = True
    is_ready: bool = False
    is_caught_up: bool = False
    applied_index: int = 0
    connected_at: float = 0.0
    deaf_to: str = ""
    damage: int = 0
    copies: int = 0
    compacted: list[DataHash] = field(default_factory=list)
    started: int = 0
    hung: int = 0
    started_at: float | None = None
    sync_s: float = FAST_SYNC_S
    is_volume_full: bool = False
    open_files: int = 50
    is_accept_queue_full: bool = False
    known_leader: MemberId | None = None
    counters: Counters = field(default_factory=Counters)

    @property
    def is_connected(self) -> bool:
        """Whether the other members hear from it."""
        return self.is_running and not self.is_hung and not self.is_partitioned


class EtcdHosts:
    """Every etcd process there is, and what happens to it.

    Args:
        clock: If given, the age of connections is tracked.
        catches_up_at_once: A joiner needs no ``catch_up``.
        notices_hung: Members count a hung peer as disconnected. From 3.5 on they do not while the TCP connection
            stays open, because it has no read timeout.

    Attributes:
        time: Returns the time, for start times and counters. Without it, the processes report neither.
        zone_of: Returns the zone of a process, given its name.
    """

    def __init__(
        self, *, clock: Clock | None = None, catches_up_at_once: bool = False, notices_hung: bool = False
    ) -> None:
        self.clusters: list[RaftCluster] = []
        self.processes: dict[str, FakeEtcdProcess] = {}
        self._clock = clock
        self.catches_up_at_once = catches_up_at_once
        self.notices_hung = notices_hung
        self._event_numbers = itertools.count(1)
        self.time: Callable[[], float] | None = None
        self.zone_of: Callable[[str], str] = lambda _name: ""
        self._cut_links: list[tuple[str, str]] = []
        self._counted_until: int | None = None

    def form(self, peer_urls: Mapping[str, str], *, token: str = "etcd-1") -> RaftCluster:  # noqa: S107 - names a cluster
        """Start one new cluster, all members at once; a second call starts an unrelated cluster."""
        for name in peer_urls:
            self.start_new(name, peer_urls, token=token)
        return self.cluster_of(next(iter(peer_urls)))

    def start_new(self, name: str, initial_cluster: Mapping[str, str], *, token: str = "etcd-1") -> bool:  # noqa: S107
        """Start one member of a new cluster, as etcd does with state ``new``: ids follow from URLs and token.

        Returns:
            Whether it stays up; one that has run before and lost its data does not.
        """
        cluster_id = ClusterId(id_of(token, *sorted(initial_cluster.values())))
        cluster = next((c for c in self.clusters if c.cluster_id == cluster_id), None)
        if cluster is None:
            members = (
                Member(member_id=MemberId(id_of(token, url)), name=member_name, peer_urls=(url,))
                for member_name, url in initial_cluster.items()
            )
            cluster = RaftCluster(token, cluster_id, {m.member_id: m for m in members})
            self.clusters.append(cluster)
        url = initial_cluster[name]
        member_id = MemberId(id_of(token, url))
        if member_id in cluster.have_run:
            return False
        self.processes[name] = FakeEtcdProcess(name, url, cluster=cluster, member_id=member_id, is_caught_up=True)
        self._run(self.processes[name])
        return True

    def start(self, name: str, peer_url: str | None = None, *, may_serve: bool = True) -> bool:
        """Start etcd with state ``existing``; return whether it stays up.

        It exits at once when it was removed, is not in any member list, or is in one but has lost its data.
        """
        process = self.processes.get(name)
        if process is None or (peer_url is not None and process.peer_url != peer_url):
            if peer_url is None:
                raise ValueError(f"{name} is new: its first start needs a peer_url")
            process = self.processes[name] = FakeEtcdProcess(name, peer_url)
        if process.is_volume_full or (process.cluster is None and not self._join(process)):
            return False
        if process.cluster is None or process.member_id in process.cluster.removed:
            return False
        process.may_serve = may_serve
        self._run(process)
        return True

    def serve(self, name: str) -> None:
        """Let a process that was started with ``may_serve=False`` publish its name and serve clients."""
        self.processes[name].may_serve = True
        self._settle()

    def catch_up(self, name: str) -> None:
        """Let a joiner's log reach the leader's."""
        self.processes[name].is_caught_up = True
        self._settle()

    def stop(self, name: str) -> None:
        """End the process; its data stays."""
        self.count()
        self.processes[name].is_running = self.processes[name].is_ready = False
        self._settle()

    def wipe(self, name: str) -> None:
        """End the process and lose its data."""
        self.stop(name)
        process = self.processes[name]
        process.cluster = None
        process.sync_s = FAST_SYNC_S
        process.is_volume_full = False

    def restart(self, name: str) -> None:
        """End the process, and start it again at once with its data."""
        self.stop(name)
        self.start(name)

    def slow_disk(self, name: str, sync_s: float) -> None:
        """Set how long each sync of a member takes. With ``math.inf`` its disk hangs, and ``FAST_SYNC_S`` heals it."""
        self.count()
        self.processes[name].sync_s = sync_s
        self._settle()

    def fill_volume(self, name: str) -> None:
        """Leave no space on a member's volume: etcd exits, and cannot start while ``is_volume_full`` is set."""
        self.processes[name].is_volume_full = True
        self.stop(name)

    def leak_connections(self, name: str, share: float) -> None:
        """Use that share of a member's open files. A restart frees them."""
        self.processes[name].open_files = int(share * MAX_OPEN_FILES)

    def exhaust_connections(self, name: str) -> None:
        """Use up a member's open files. It accepts no new connection, and keeps serving its peers and clients."""
        self.leak_connections(name, share=1)

    def fill_accept_queue(self, name: str) -> None:
        """Exhaust a member's connections, and let clients keep trying until the kernel's queue is full too.

        No connection opens any more, so the member looks as if its network were blocked.
        """
        self.exhaust_connections(name)
        self.processes[name].is_accept_queue_full = True

    def stall(self, cluster: RaftCluster, *, is_stalled: bool = True) -> None:
        """Drop the leader's log entries, but not its heartbeats."""
        self.count()
        cluster.is_stalled = is_stalled

    def cut(self, one: str, other: str) -> None:
        """Drop all packets between two ends. Each is a process's name, a zone or ``CONTROLLER``."""
        self.count()
        self._cut_links += [(one, other), (other, one)]
        self._settle()

    def repair_network(self) -> None:
        """Undo each ``cut``."""
        self.count()
        self._cut_links.clear()
        self._settle()

    def is_cut(self, name: str, other: str) -> bool:
        """Whether the link between a process and another process, or ``CONTROLLER``, is cut."""
        if not self._cut_links or name == other:
            return False
        ends = {name, self.zone_of(name)}
        other_ends = {other} if other == CONTROLLER else {other, self.zone_of(other)}
        return any(one in ends and two in other_ends for one, two in self._cut_links)

    def write_s(self, name: str) -> float:
        """Return how long a write takes for a client that is connected to this member; infinite if it fails."""
        cluster = self.processes[name].cluster
        return math.inf if cluster and cluster.is_stalled else self.quorum_read_s(name)

    def new_client_write_s(self, name: str) -> float:
        """Return how long a write takes for a client that must first connect to this member; infinite if it fails."""
        return self.write_s(name) if self.processes[name].open_files < MAX_OPEN_FILES else math.inf

    def quorum_read_s(self, name: str) -> float:
        """Return how long a quorum read takes at this member; infinite if it fails. It waits for earlier writes."""
        process = self.processes[name]
        leader = self._leader_of(process)
        if leader is None or not process.is_ready:
            return math.inf

        commit_s = self._commit_s(leader)
        is_lagging = process.sync_s > commit_s
        duration_s = self._backlog_s(process) if is_lagging else _SYNCS_PER_WRITE * commit_s
        return duration_s if duration_s < REQUEST_TIMEOUT_S else math.inf

    def _backlog_s(self, process: FakeEtcdProcess) -> float:
        second = int(self.time()) if self.time else 0
        return process.sync_s * _SYNCS_PER_WRITE_WHILE_LAGGING[second % len(_SYNCS_PER_WRITE_WHILE_LAGGING)]

    def count(self) -> None:
        """Bring the counters up to date, as if nothing had changed since the last call."""
        if self.time is None:
            return
        now = int(self.time())
        writes = WRITES_PER_S * (now - (self._counted_until or now))
        self._counted_until = now
        if not writes:
            return

        for cluster in self.clusters:
            running = [p for p in self.processes.values() if p.cluster is cluster and p.is_running]
            leader = self._process_of(cluster, cluster.leader_id)
            is_committing = leader is not None and not cluster.is_stalled and math.isfinite(self._commit_s(leader))
            if is_committing:
                cluster.steady_writes += writes
            for process in running:
                if is_committing and self._leader_of(process) and math.isfinite(process.sync_s):
                    process.counters.syncs[process.sync_s] += writes
                    process.counters.committed_index = cluster.index + cluster.steady_writes
                    if leader and process is not leader and process.is_connected:
                        leader.counters.received_bytes[process.member_id] += writes
                if math.isinf(self.write_s(process.name)):
                    process.counters.failed_proposals += writes

    def kill(self, endpoint: str) -> None:
        """End the process at an endpoint: connections are refused."""
        self.stop(self._at(endpoint).name)

    def hang(self, endpoint: str) -> None:
        """Stop a process without ending it: it accepts connections and does nothing."""
        self.count()
        process = self._at(endpoint)
        process.is_hung, process.hung = True, next(self._event_numbers)
        self._settle()

    def partition(self, endpoint: str) -> None:
        """Cut a member off from the other members; the controller still reaches it."""
        self._at(endpoint).is_partitioned = True
        self._settle()

    def hide(self, endpoint: str) -> None:
        """Cut a member off from the controller; the other members still reach it."""
        self._at(endpoint).is_unreachable = True

    def heal(self, endpoint: str) -> None:
        """Undo ``hang``, ``partition`` and ``hide``."""
        process = self._at(endpoint)
        process.is_hung = process.is_partitioned = process.is_unreachable = False
        process.connected_at = self._now()
        self._settle()

    def cluster_of(self, name: str) -> RaftCluster:
        """Return the cluster that a process belongs to."""
        cluster = self.processes[name].cluster
        if cluster is None:
            raise ValueError(f"{name} has no data: it belongs to no cluster")
        return cluster

    def has_quorum(self, cluster: RaftCluster) -> bool:
        """Whether a majority of the voters runs, connected and caught up."""
        return bool(self._electable(cluster))

    def hears(self, process: FakeEtcdProcess, other: FakeEtcdProcess) -> bool:
        """Whether a process counts another as connected."""
        if not process.is_connected or not other.is_running or other.is_partitioned or process.deaf_to == other.name:
            return False
        if self.is_cut(process.name, other.name):
            return False
        return not other.is_hung or (not self.notices_hung and process.started < other.hung)

    def _now(self) -> float:
        return self._clock.now() if self._clock else 0.0

    def _run(self, process: FakeEtcdProcess) -> None:
        self.count()
        process.started_at = self.time() if self.time else None
        process.counters = Counters()
        process.open_files = FakeEtcdProcess.open_files
        process.is_accept_queue_full = False
        if process.cluster is not None:
            process.cluster.have_run.add(process.member_id)
        process.is_running, process.is_hung, process.is_ready = True, False, False
        process.started, process.copies = next(self._event_numbers), 0
        process.compacted.clear()
        process.connected_at = self._now()
        self._settle()

    def _join(self, process: FakeEtcdProcess) -> bool:
        for cluster in self.clusters:
            for member in cluster.members.values():
                if process.peer_url in member.peer_urls and member.member_id not in cluster.have_run:
                    process.cluster, process.member_id = cluster, member.member_id
                    process.is_caught_up = self.catches_up_at_once
                    self._copy(process, cluster)
                    return True
        return False

    def fall_behind(self, name: str) -> None:
        """Let a member miss so much of the log that it gets a copy of the leader's database."""
        self._copy(self.processes[name], self.cluster_of(name))

    def _copy(self, process: FakeEtcdProcess, cluster: RaftCluster) -> None:
        leader = self._process_of(cluster, cluster.leader_id)
        process.damage, process.copies = leader.damage if leader else 0, process.copies + 1

    def _settle(self) -> None:
        """Elect leaders, replicate, end the removed, and let processes that see a quorum publish themselves."""
        for cluster in self.clusters:
            connected = [p for p in self.processes.values() if p.cluster is cluster and p.is_connected]
            members = [p for p in connected if p.member_id in cluster.members]
            for process in connected:
                # The others tell it, or it has removed itself, and it exits.
                if process.member_id in cluster.removed and (members or not cluster.members):
                    process.is_running = process.is_ready = False
            electable = self._electable(cluster)
            if cluster.leader_id not in electable:
                self.lead(cluster, min(electable, default=None))
            self._spread_leader(cluster)
            for process in members:
                if self._leader_of(process) and math.isfinite(process.sync_s):
                    self._replicate(process, cluster)

    def _electable(self, cluster: RaftCluster) -> set[MemberId]:
        """Return the voters that can become the leader or stay it: they reach a majority, and send heartbeats."""
        acting = self._acting_processes(cluster)
        majority = len(cluster.voters) // 2 + 1
        connected = [p for p in acting if sum(not self.is_cut(p.name, other.name) for other in acting) >= majority]
        can_vote = [p for p in connected if math.isfinite(p.sync_s)]
        punctual = [p for p in can_vote if p.sync_s < ELECTION_TIMEOUT_S]
        if len(can_vote) >= majority and punctual:
            return {p.member_id for p in punctual}
        # Nobody can win an election against the leader, so a leader whose disk hangs keeps its role.
        return {p.member_id for p in connected}

    def _spread_leader(self, cluster: RaftCluster) -> None:
        for process in self.processes.values():
            if process.cluster is cluster and math.isfinite(process.sync_s):
                leader = self._leader_of(process)
                is_heard = leader is not None and math.isfinite(self._commit_s(leader))
                process.known_leader = cluster.leader_id if is_heard else None

    def _leader_of(self, process: FakeEtcdProcess) -> FakeEtcdProcess | None:
        """Return the leader, if the process is connected to it."""
        if process.cluster is None or not process.is_connected:
            return None
        leader = self._process_of(process.cluster, process.cluster.leader_id)
        return None if leader is None or self.is_cut(process.name, leader.name) else leader

    def _commit_s(self, leader: FakeEtcdProcess) -> float:
        """Return the sync time that limits a commit: the leader's, or the slowest one of the fastest majority."""
        cluster = self.cluster_of(leader.name)
        syncs_s = sorted(p.sync_s for p in self._acting_processes(cluster) if not self.is_cut(leader.name, p.name))
        majority = len(cluster.voters) // 2 + 1
        return max(leader.sync_s, syncs_s[majority - 1]) if len(syncs_s) >= majority else math.inf

    def lead(self, cluster: RaftCluster, leader_id: MemberId | None) -> None:
        """Change the leader. A new leader has not seen any member catch up yet."""
        if cluster.leader_id != leader_id:
            self.count()
            cluster.leader_id = leader_id
            cluster.term += leader_id is not None
            cluster.in_sync.clear()
            self._spread_leader(cluster)

    def _replicate(self, process: FakeEtcdProcess, cluster: RaftCluster) -> None:
        if process.is_caught_up:
            process.applied_index = cluster.index
            cluster.in_sync.add(process.member_id)
        if process.may_serve and not process.is_ready:
            process.is_ready = True
            cluster.members[process.member_id] = replace(
                cluster.members[process.member_id],
                name=process.name,
                client_urls=(endpoint_of(process.peer_url),),
            )

    def _acting(self, cluster: RaftCluster) -> set[MemberId]:
        """Return the voters that vote and store."""
        return {process.member_id for process in self._acting_processes(cluster)}

    def _acting_processes(self, cluster: RaftCluster) -> list[FakeEtcdProcess]:
        voters = {v.member_id for v in cluster.voters}
        return [
            p
            for p in self.processes.values()
            if p.cluster is cluster and p.member_id in voters and p.is_connected and p.is_caught_up
        ]

    def _process_of(self, cluster: RaftCluster, member_id: MemberId | None) -> FakeEtcdProcess | None:
        processes = self.processes.values()
        return next((p for p in processes if p.cluster is cluster and p.member_id == member_id), None)

    def _at(self, endpoint: str) -> FakeEtcdProcess:
        """Return the process at an endpoint; the running one, where an address had several."""
        here = [p for p in self.processes.values() if endpoint_of(p.peer_url) == endpoint]
        if not here:
            raise ValueError(f"no etcd was ever started at {endpoint}")
        return max(here, key=lambda p: p.is_running)


def id_of(*parts: str) -> int:
    return int.from_bytes(hashlib.sha256("\n".join(parts).encode()).digest()[:8], "big")

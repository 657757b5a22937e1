"""etcd without sockets: keeps state, and follows the rules that the contract suite shows real etcd to follow.

    etcd = FakeEtcd()
    etcd.form({"i-1": "http://10.0.0.1:2380", "i-2": "http://10.0.0.2:2380", "i-3": "http://10.0.0.3:2380"})
    etcd.add_member("http://10.0.0.1:2379", "http://10.0.0.4:2380", as_learner=True)
    etcd.start("i-4", "http://10.0.0.4:2380")
    etcd.catch_up("i-4")

A process is named after its instance; its endpoint is ``http://<host of its peer URL>:2379``.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace

from etcd_aws_cluster.api.metrics import SLOW_SYNC_S
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import DataHash, EtcdAlarm, Member, MemberId, MemberMetrics, MemberStatus
from etcd_aws_cluster.core.ports import Clock
from etcd_aws_cluster.etcd.v3 import NO_LEADER
from etcd_aws_cluster.etcd.wire import with_error
from tests.fakes import etcd_rules as rules_
from tests.fakes.etcd_hosts import (
    CONTROLLER,
    MAX_OPEN_FILES,
    EtcdHosts,
    FakeEtcdProcess,
    RaftCluster,
    endpoint_of,
    id_of,
)
from tests.fakes.etcd_rules import Rules, Voters, refuses_addition, refuses_promotion, refuses_removal

HEALTH_INTERVAL_S = 5.0
READ_TIMEOUT_S = 2.0
"""How long the functions wait for a response."""
_USED_BYTES = 20_000


def refusal(message: str) -> EtcdError:
    """Return the error for an answer of etcd with this message."""
    return EtcdError(f"the fake etcd answered: {message}", message)


class FakeEtcd(EtcdHosts):
    """Port ``EtcdApi``, with as many clusters as are formed.

    Args:
        version: Its release: see ``Rules``.
        speaks_v2: Whether it is asked by the members API v2, which has no learners and hardly gives reasons; 2.x has no
            other.
        clock: If given, changes are refused until all have been connected for 5 s, and ids depend on the second.
        catches_up_at_once: A joiner needs no ``catch_up``.

    Attributes:
        changes: Every change that took effect, in order.
        alarms: Those that members have raised.
        free_bytes: How much free space is in the database file of each process.
        sends_snapshot: The processes that a client reads a snapshot from.
    """

    def __init__(
        self,
        *,
        version: str = "3.5.1",
        clock: Clock | None = None,
        catches_up_at_once: bool = False,
        speaks_v2: bool = False,
    ) -> None:
        self._is_v2 = speaks_v2 or version.startswith("2.")
        rules = Rules.of(version)
        self.rules = rules._replace(has_learners=rules.has_learners and not self._is_v2)
        super().__init__(clock=clock, catches_up_at_once=catches_up_at_once, notices_hung=rules.notices_hung)
        self.version = version
        self.changes: list[str] = []
        self.alarms: set[EtcdAlarm] = set()
        self.free_bytes: dict[str, int] = {}
        self.sends_snapshot: set[str] = set()
        self.quota_bytes = 2 * 1024**3
        self._serial = 0
        self._failures: dict[str, list[bool]] = {}

    def fail_next(self, call: str, *, after_applying: bool = False) -> None:
        """Lose the answer of the next ``call``, a method of the port, with or without its effect."""
        self._failures.setdefault(call, []).append(after_applying)

    def read(self, endpoint: str, timeout_s: float = READ_TIMEOUT_S) -> MemberStatus:
        """Answer like one member. A quorum read waits for the writes before it, for at most ``timeout_s``."""
        try:
            process, cluster = self._reach(endpoint)
        except EtcdError as error:
            return with_error(MemberStatus(endpoint=endpoint), error)
        if self._takes_failure("read") is not None:
            return MemberStatus(endpoint=endpoint, error="the answer was lost")
        member = cluster.members.get(process.member_id)
        is_learner = member is not None and member.is_learner
        is_in_time = self.quorum_read_s(process.name) < timeout_s
        has_list = is_in_time and process.is_caught_up and member is not None and not is_learner
        listed = tuple(cluster.members[i] for i in sorted(cluster.members))
        status = MemberStatus(
            endpoint=endpoint,
            cluster_id=cluster.cluster_id,
            member_id=process.member_id,
            leader_id=process.known_leader,
            raft_term=0 if self._is_v2 else cluster.term,
            raft_index=process.applied_index,
            revision=1 + len(cluster.data),
            is_learner=is_learner,
            members=listed if has_list else None,
            unproven_members=None if has_list or self.rules.has_learners or member is None else listed,
            supports_learners=self.rules.has_learners,
            version=self.version,
            storage_version=self.version,
            database_bytes=_USED_BYTES + self.free_bytes[process.name] if process.name in self.free_bytes else None,
            used_bytes=_USED_BYTES if process.name in self.free_bytes else None,
            alarms=frozenset(self.alarms) or None,
        )
        if has_list or is_learner:
            return status
        if status.leader_id is None:
            return replace(status, error=NO_LEADER, symptom=Symptom.NO_LEADER)
        return with_error(status, EtcdError("it cannot serve a linearizable read", timed_out=True))

    def add_member(self, endpoint: str, peer_url: str, *, as_learner: bool) -> None:
        process, cluster = self._reach_voter(endpoint)
        if as_learner and not self.rules.has_learners:
            raise EtcdError(f"etcd {self.version} has no learners")
        self._refuse(refuses_addition(self.rules, self._voters(process, cluster), as_learner=as_learner))
        member_id = self._new_id(cluster, peer_url)
        member = Member(member_id=member_id, name="", peer_urls=(peer_url,), is_learner=as_learner)

        def apply() -> bool:
            self._refuse(rules_.MEMBER_NOT_FOUND if member_id in cluster.removed else None)
            if any(m.member_id == member_id or peer_url in m.peer_urls for m in cluster.members.values()):
                raise refusal(rules_.PEER_URL_TAKEN)
            if as_learner and any(m.is_learner for m in cluster.members.values()):
                raise refusal(rules_.TOO_MANY_LEARNERS)
            cluster.members[member_id] = member
            return True

        self._commit("add_member", process, apply, str(member))

    def promote_member(self, endpoint: str, member_id: MemberId) -> None:
        process, cluster = self._reach_voter(endpoint)
        if not self.rules.has_learners:
            raise EtcdError(f"etcd {self.version} has no learners")

        def apply() -> bool:
            member = cluster.members.get(member_id)
            if member_id in cluster.removed and process.member_id != cluster.leader_id and self.version < "3.6":
                # A follower keeps asking the leader, because it does not recognize the error for a removed id.
                raise EtcdError(f"{member_id:x} was removed")
            if member is None:
                raise refusal(rules_.MEMBER_NOT_FOUND)
            if not member.is_learner:
                return False
            if member_id not in cluster.in_sync:
                raise refusal(rules_.NOT_IN_SYNC)
            self._refuse(refuses_promotion(self.rules, self._voters(process, cluster)))
            cluster.members[member_id] = replace(member, is_learner=False)
            return True

        self._commit("promote_member", process, apply, f"{member_id:x}")

    def remove_member(self, endpoint: str, member_id: MemberId) -> None:
        process, cluster = self._reach_voter(endpoint)
        member = cluster.members.get(member_id)
        if member is None or not member.is_learner:
            self._check_removal(process, cluster, member_id)

        def apply() -> bool:
            if cluster.members.pop(member_id, None) is None:
                return False
            cluster.removed.add(member_id)
            return True

        self._commit("remove_member", process, apply, f"{member_id:x}")

    def move_leadership(self, endpoint: str, target: MemberId) -> None:
        process, cluster = self._reach_voter(endpoint)
        if self._is_v2:
            raise EtcdError(f"etcd {self.version} has no such call")
        if cluster.leader_id != process.member_id:
            raise refusal(rules_.NOT_LEADER)
        if target not in {v.member_id for v in cluster.voters}:
            raise refusal(rules_.BAD_TRANSFEREE)

        def apply() -> bool:
            successor = self._process_of(cluster, target)
            is_reached = successor is not None and math.isfinite(self.write_s(successor.name))
            if target not in self._acting(cluster) or not is_reached:
                raise EtcdError(f"{target:x} does not take over")
            self.lead(cluster, target)
            return True

        self._commit("move_leadership", process, apply, f"{target:x}")

    def fragment(self, cluster: RaftCluster, *, free_bytes: int) -> None:
        """Leave free space in the database files of all members."""
        self.free_bytes |= {p.name: free_bytes for p in self.processes.values() if p.cluster is cluster}

    def defragment(self, endpoint: str) -> None:
        process, _ = self._reach_voter(endpoint)

        def apply() -> bool:
            self.free_bytes[process.name] = 0
            return True

        self._commit("defragment", process, apply, process.name)

    def recount_free_pages(self, endpoint: str) -> None:
        self._reach_voter(endpoint)

    def hash_data(self, endpoint: str, revision: int = 0) -> DataHash:
        """Return the checksum of a member's data; see the port."""
        process, cluster = self._reach_voter(endpoint)
        if self._is_v2 or self.version < "3.5":
            raise EtcdError(f"etcd {self.version} has no such call")
        if revision:
            assert process.compacted, "it would have to read its whole database"
            return process.compacted[-1]
        return DataHash(1 + len(cluster.data), 0, process.damage)

    def read_metrics(self, endpoint: str) -> MemberMetrics:
        """Return what a member has counted; see the port."""
        process, cluster = self._reach(endpoint)
        metrics = MemberMetrics(
            wal_syncs=0,
            slow_wal_syncs=0,
            lineage=f"{process.started}-{process.copies}",
            compactions=len(process.compacted),
            compact_revision=cluster.compact_revision,
            quota_bytes=self.quota_bytes,
            is_sending_snapshot=process.name in self.sends_snapshot,
        )
        if self.time is None or self.version.startswith("2."):
            return metrics

        self.count()
        counters = process.counters
        return replace(
            metrics,
            wal_syncs=counters.syncs.total(),
            slow_wal_syncs=counters.syncs.total() - counters.syncs_within(SLOW_SYNC_S),
            wal_sync_total_s=counters.sync_total_s,
            wal_sync_s=counters.sync_histogram,
            committed_index=counters.committed_index,
            failed_proposals=counters.failed_proposals,
            received_bytes=dict(counters.received_bytes),
            started_at=process.started_at,
            open_files=process.open_files,
            max_open_files=MAX_OPEN_FILES,
            has_leader=process.known_leader is not None,
        )

    def compact(self) -> None:
        """Have all members remove old revisions, and remember a checksum. While an alarm is armed, none does."""
        for cluster in () if self.alarms else self.clusters:
            cluster.compact_revision += 1
            for process in self.processes.values():
                if process.cluster is cluster and process.is_ready and process.is_caught_up:
                    process.compacted.append(DataHash(cluster.compact_revision, 0, process.damage))

    def write(self, text: str) -> bool:
        """Have a client write something; return whether that is acknowledged."""
        is_read_only = any(alarm.kind in {"CORRUPT", "NOSPACE"} for alarm in self.alarms)
        leaders = (self._process_of(cluster, cluster.leader_id) for cluster in self.clusters)
        led = next((leader.cluster for leader in leaders if leader and math.isfinite(self.write_s(leader.name))), None)
        if is_read_only or led is None:
            return False
        led.data |= {text}
        return True

    def close(self) -> None:
        """Do nothing, because this fake has no connections."""

    def arm_alarm(self, endpoint: str, alarm: EtcdAlarm) -> None:
        """Raise an alarm, of a member or not; see the port."""
        self._reach_voter(endpoint)
        self.alarms.add(alarm)

    def disarm_alarm(self, endpoint: str, alarm: EtcdAlarm) -> None:
        """Forget an alarm; see the port."""
        self._reach_voter(endpoint)
        self.alarms.discard(alarm)

    def _new_id(self, cluster: RaftCluster, peer_url: str) -> MemberId:
        self._serial += 1
        return MemberId(id_of(cluster.token, peer_url, str(int(self._now()) if self._clock else self._serial)))

    def _refuse(self, why: str | None) -> None:
        if why:
            raise refusal(rules_.V2_REJECTION if self._is_v2 else why)

    def _voters(self, process: FakeEtcdProcess, cluster: RaftCluster) -> Voters:
        voters = cluster.voters
        return Voters(len(voters), sum(v.name != "" for v in voters), self._connected_to(process, cluster))

    def _reach(self, endpoint: str) -> tuple[FakeEtcdProcess, RaftCluster]:
        here = [p for p in self.processes.values() if endpoint_of(p.peer_url) == endpoint and p.is_running]
        if not here or here[0].cluster is None:
            raise EtcdError(f"{endpoint}: connection refused", symptom=Symptom.REFUSED)
        if here[0].is_unreachable or here[0].is_accept_queue_full or self.is_cut(here[0].name, CONTROLLER):
            raise EtcdError(f"{endpoint}: no connection", symptom=Symptom.UNREACHABLE)
        if here[0].is_hung or not here[0].is_ready or here[0].open_files >= MAX_OPEN_FILES:
            raise EtcdError(f"{endpoint}: no answer", timed_out=True)
        return here[0], here[0].cluster

    def _reach_voter(self, endpoint: str) -> tuple[FakeEtcdProcess, RaftCluster]:
        process, cluster = self._reach(endpoint)
        member = cluster.members.get(process.member_id)
        if member is not None and member.is_learner:
            raise refusal(rules_.NOT_FOR_LEARNERS)
        return process, cluster

    def _connected_to(self, process: FakeEtcdProcess, cluster: RaftCluster) -> int:
        """Return how many voters the process has been connected to for long enough, itself included."""
        now, wait_s = self._now(), HEALTH_INTERVAL_S if self._clock else 0.0
        return sum(
            v.member_id == process.member_id
            or (
                (other := self._process_of(cluster, v.member_id)) is not None
                and self.hears(process, other)
                and now - max(other.connected_at, process.connected_at) >= wait_s
            )
            for v in cluster.voters
        )

    def _check_removal(self, process: FakeEtcdProcess, cluster: RaftCluster, member_id: MemberId) -> None:
        left = [v.name != "" for v in cluster.voters if v.member_id != member_id]
        other = self._process_of(cluster, member_id)
        is_down = member_id != process.member_id and (other is None or not self.hears(process, other))
        now = self._voters(process, cluster)
        self._refuse(refuses_removal(self.rules, now, left=len(left), left_started=sum(left), is_down=is_down))

    def _takes_failure(self, call: str) -> bool | None:
        """Consume the next injected failure of ``call``. Return its ``after_applying``, or None if there is none."""
        waiting = self._failures.get(call)
        return waiting.pop(0) if waiting else None

    def _commit(self, call: str, process: FakeEtcdProcess, apply: Callable[[], bool], what: str) -> None:
        after_applying = self._takes_failure(call)
        cluster = process.cluster
        if after_applying is False:
            raise EtcdError(f"{call}: lost on the way", timed_out=True)
        if cluster is None or math.isinf(self.write_s(process.name)):
            raise EtcdError(f"{call}: no quorum answered in time", timed_out=True)
        if apply():
            self.changes.append(f"{call} {what}")
        cluster.index += 1
        self._settle()
        if after_applying:
            raise EtcdError(f"{call}: the answer was lost", timed_out=True)

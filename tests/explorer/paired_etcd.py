"""Runs the same changes on the explorer's etcd and on the fake one, and compares them."""

from collections.abc import Callable
from urllib.parse import urlsplit

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import Member, MemberId
from tests.explorer import hosts
from tests.explorer.convert import Names
from tests.explorer.etcd import change
from tests.explorer.observation import SILENT, Age, observation_of, status_of
from tests.explorer.state import (
    ADD_LEARNER,
    ADD_VOTER,
    CONNECTED,
    CUT,
    EMPTY,
    HIDDEN,
    HUNG,
    IN_SERVICE,
    LEARNER,
    LEARNER_UNSTARTED,
    MOVE_LEADERSHIP,
    NO_MEMBER,
    OFF,
    OWN,
    PROMOTE,
    READY,
    REMOVE,
    STARTING,
    VOTER,
    VOTER_UNSTARTED,
    Node,
    State,
    has_quorum,
    with_node,
)
from tests.fakes.etcd_hosts import RaftCluster, endpoint_of
from tests.fakes.etcd_rules import UNHEALTHY_CLUSTER
from tests.fakes.fake_membership import FakeEtcd

COUNT = 5
URLS = {f"i-{n}": f"http://10.0.0.{n + 1}:2380" for n in range(COUNT)}


class PairedEtcd:
    """Both models of one cluster. Nodes are never sorted here: node ``n`` is instance ``i-n``.

    Args:
        version: The release of the fake.

    Attributes:
        old_lists: How often a member that is behind answered with an outdated list.
    """

    def __init__(self, version: str = "3.5.1") -> None:
        size = 3
        self.fake = FakeEtcd(version=version)
        self.fake.form({name: URLS[name] for name in list(URLS)[:size]})
        voter = Node(
            lifecycle=IN_SERVICE, process=READY, data=OWN, member=VOTER, cluster=1, incarnation=0, is_caught_up=1
        )
        spare = Node(lifecycle=IN_SERVICE)
        self.state = State(nodes=(*[voter] * size, *[spare] * (COUNT - size)), desired=size)
        self.old_lists = 0
        self._lists: dict[int, tuple[Member, ...]] = {}
        self._ids: dict[int, MemberId] = {}
        self._unheard: dict[int, int] = {}
        self.lead()

    @property
    def cluster(self) -> RaftCluster:
        """The fake's cluster."""
        return self.fake.clusters[0]

    def id_of(self, node: int) -> MemberId:
        """Return the fake's ID of a node's member, or of its last one; 1 if it never had one."""
        url = URLS[f"i-{node}"]
        for member in self.cluster.members.values():
            if url in member.peer_urls:
                self._ids[node] = member.member_id
        return self._ids.get(node, MemberId(1))

    def lead(self) -> None:
        """Copy the fake's leader, because either model may elect any voter."""
        for i in range(COUNT):
            self.state = with_node(self.state, i, leads=int(self.id_of(i) == self.cluster.leader_id))

    def call(self, call: int, target: int, via: int) -> None:
        """Make a change in both, and compare whether it is made."""
        if call == REMOVE and target == self._unheard.get(via):  # the explorer does not know which peer it is
            return
        endpoint, url, member_id = endpoint_of(URLS[f"i-{via}"]), URLS[f"i-{target}"], self.id_of(target)
        calls: dict[int, Callable[[], None]] = {
            ADD_LEARNER: lambda: self.fake.add_member(endpoint, url, as_learner=True),
            ADD_VOTER: lambda: self.fake.add_member(endpoint, url, as_learner=False),
            PROMOTE: lambda: self.fake.promote_member(endpoint, member_id),
            REMOVE: lambda: self.fake.remove_member(endpoint, member_id),
            MOVE_LEADERSHIP: lambda: self.fake.move_leadership(endpoint, member_id),
        }
        changed = change(self.state, call, target, via, self.fake.rules)
        request = f"call {call} about {target} by {via}"
        error = _error_of(calls[call])
        if error is None:
            assert changed is not None, f"{request}: only the fake accepts it"
            self.state = changed
        elif changed is not None:
            is_allowed = self._may_differ(call, target, error)
            assert is_allowed, f"{request}: only the explorer's etcd accepts it: {error}"

    def _may_differ(self, call: int, target: int, error: EtcdError) -> bool:
        """Whether the rejection depends on a detail that the explorer lacks. It tries both outcomes of each call."""
        nodes = self.state.nodes
        if call == PROMOTE:  # for a dead learner it depends on whether the leader has changed
            has_died = nodes[target].is_caught_up and nodes[target].process not in CONNECTED
            return bool(has_died) and error.is_learner_behind
        has_hung = any(n.process == HUNG and n.member >= VOTER_UNSTARTED for n in nodes)
        return has_hung and error.message == UNHEALTHY_CLUSTER  # it depends on which member started after the hang

    def happen(self, node: int, what: str) -> None:
        """Have something happen to a process in both."""
        at, name, process = endpoint_of(URLS[f"i-{node}"]), f"i-{node}", self.state.nodes[node].process
        if what == "start" and process == OFF:
            self._start(node)
        elif what == "catch up" and process in (STARTING, READY):
            self.fake.catch_up(name)
            self.state = with_node(self.state, node, is_caught_up=1)
        elif what == "crash" and process != OFF:
            self.fake.stop(name)
            mine = self.fake.processes[name]
            mine.is_hung = mine.is_partitioned = mine.is_unreachable = False
            self.state = with_node(self.state, node, process=OFF)
        elif what == "resume" and process == HUNG:
            self.fake.heal(at)
            self.state = hosts.heal(self.state, node)
        elif process == READY and what in ("hang", "hide", "cut"):
            act = {"hang": self.fake.hang, "hide": self.fake.hide, "cut": self.fake.partition}[what]
            if what == "cut" and not any(n.is_behind for n in self.state.nodes):
                self.state = hosts.fall_behind(self.state, node)
                self._lists = {node: self._live()}
            act(at)
            self.state = with_node(self.state, node, process={"hang": HUNG, "hide": HIDDEN, "cut": CUT}[what])
        elif what == "learn":
            for step in hosts.host_steps(self.state, node):
                if "has missed" in step.text:
                    self.state = step.state

    def fall_apart(self, node: int) -> None:
        """Break a follower's connection to another follower."""
        followers = [i for i, n in enumerate(self.state.nodes) if _follows(n)]
        if node in followers and len(followers) > 1:
            self._disconnect(node, next(i for i in followers if i != node))

    def _disconnect(self, node: int, peer: int | None) -> None:
        """Break a voter's connection to a peer, or restore all its connections."""
        self.fake.processes[f"i-{node}"].deaf_to = "" if peer is None else f"i-{peer}"
        self.state = with_node(self.state, node, is_apart=int(peer is not None))
        self._unheard = {i: p for i, p in self._unheard.items() if i != node} | ({} if peer is None else {node: peer})

    def _start(self, node: int) -> None:
        mine = self.state.nodes[node]
        may_start = mine.member != NO_MEMBER and (
            mine.data == OWN or mine.member in (LEARNER_UNSTARTED, VOTER_UNSTARTED)
        )
        before = self.fake.processes.get(f"i-{node}")
        if before:  # a host that has found its network again
            before.is_partitioned = before.is_unreachable = False
        if mine.data in (OWN, EMPTY):
            assert self.fake.start(f"i-{node}", URLS[f"i-{node}"]) is may_start
        elif may_start:  # the agent moves the data of another incarnation aside
            self.fake.wipe(f"i-{node}")
            assert self.fake.start(f"i-{node}", URLS[f"i-{node}"])
        if may_start:
            self.state = with_node(self.state, node, process=STARTING, data=OWN)

    def settle(self) -> None:
        """Have processes publish themselves as soon as they can, as the fake's do."""
        self.lead()
        for node, peer in list(self._unheard.items()):
            if not (_follows(self.state.nodes[node]) and _follows(self.state.nodes[peer])):
                self._disconnect(node, None)
        for i in range(COUNT):
            for step in hosts.host_steps(self.state, i):
                if "publishes" in step.text:
                    self.state = step.state

    def compare(self) -> None:
        """Assert that both show the same."""
        nodes = self.state.nodes
        assert has_quorum(nodes, 1) == self.fake.has_quorum(self.cluster)
        for i, node in enumerate(nodes):
            member = self.cluster.members.get(self.id_of(i))
            process = self.fake.processes.get(f"i-{i}")
            assert (process is not None and process.is_running) == (node.process != OFF), i
            assert (member is not None) == (node.member != NO_MEMBER), i
            if member is not None:
                assert member.is_learner == (node.member in (LEARNER, LEARNER_UNSTARTED)), i
                assert member.is_started == (node.member in (LEARNER, VOTER)), i
            reading = self.fake.read(endpoint_of(URLS[f"i-{i}"]))
            if member is not None:
                assert (reading.cluster_id is not None) == (node.process in (READY, CUT)), i
                serves = node.process == READY and node.member == VOTER and node.is_caught_up and has_quorum(nodes, 1)
                assert reading.is_linearizable == bool(serves), i

    def compare_lists(self) -> None:
        """Assert that a member that is behind answers with the fake's old list, and all others with its current one."""
        facts = observation_of(self.state, 0, Age(), has_learners=False).facts
        for i, fact in enumerate(facts):
            told = status_of(i, facts, Names(COUNT), has_learners=False)
            listed = told.members or told.unproven_members
            if fact.reading == SILENT or listed is None:
                continue
            expected = self._lists[i] if self.state.nodes[i].is_behind else self._live()
            assert sorted(map(_shape, listed)) == sorted(map(_shape, expected)), i
            self.old_lists += sorted(map(_shape, listed)) != sorted(map(_shape, self._live()))

    def _live(self) -> tuple[Member, ...]:
        return tuple(self.cluster.members.values())


def _error_of(retry_until_confirmed: Callable[[], None]) -> EtcdError | None:
    try:
        retry_until_confirmed()
    except EtcdError as error:
        return error
    return None


def _follows(node: Node) -> bool:
    return node.member == VOTER and node.process == READY and not node.leads


def _shape(member: Member) -> tuple[str, bool, bool]:
    """Return what both models know of a member: its address, and whether it is a learner and has started."""
    return urlsplit(member.peer_urls[0]).hostname or "", member.is_learner, member.is_started

"""The membership changes that etcd rejects, and its error messages.

The fake and the explorer use these rules; tests/contract compares them with real etcd.
"""

from typing import NamedTuple

from etcd_aws_cluster.core.facts.releases import parse_release

UNHEALTHY_CLUSTER = "etcdserver: unhealthy cluster"
NOT_ENOUGH_STARTED = "etcdserver: re-configuration failed due to not enough started members"
PEER_URL_TAKEN = "etcdserver: Peer URLs already exists"
TOO_MANY_LEARNERS = "etcdserver: too many learner members in cluster"
MEMBER_NOT_FOUND = "etcdserver: member not found"
"""When a member is added, this means that its ID equals that of a member removed in the same second."""
NOT_IN_SYNC = "etcdserver: can only promote a learner member which is in sync with leader"
NOT_LEADER = "etcdserver: not leader"
BAD_TRANSFEREE = "etcdserver: bad leader transferee"
NOT_FOR_LEARNERS = "etcdserver: rpc not supported for learner"
V2_REJECTION = "Internal Server Error"
"""The v2 API's message in place of ``UNHEALTHY_CLUSTER`` and ``NOT_ENOUGH_STARTED``."""


class Rules(NamedTuple):
    """The behaviour that differs between etcd's releases.

    Attributes:
        is_strict: etcd rejects a change that would lose the quorum. This is ``--strict-reconfig-check``, the default
            since 3.0.
        has_learners: etcd supports learners. It does since 3.4.
        notices_hung: A member counts a hung peer as disconnected. Since 3.5, peer connections have no read timeout, so
            a member notices only a peer that was already hung when the member started.
        adds_beside_unconnected: etcd adds a member although some voters are disconnected, if the connected voters are
            a quorum afterwards. It does since 3.5.30.
    """

    is_strict: bool = True
    has_learners: bool = True
    notices_hung: bool = False
    adds_beside_unconnected: bool = False

    @classmethod
    def of(cls, version: str) -> Rules:
        """Return the rules of a release."""
        release = parse_release(version)
        return cls(
            is_strict=release.minor >= (3, 0),
            has_learners=release.minor >= (3, 4),
            notices_hung=release.minor < (3, 5),
            adds_beside_unconnected=release >= parse_release("3.5.30"),
        )


class Voters(NamedTuple):
    """The numbers of voters, as seen by the member that handles a request.

    Attributes:
        started: The voters that have published a name.
        connected: The voters that the member has been connected to for 5 s, including itself.
    """

    total: int
    started: int
    connected: int


def refuses_addition(rules: Rules, voters: Voters, *, as_learner: bool) -> str | None:
    """Return the error with which etcd rejects a new member, or None."""
    if not rules.is_strict:
        return None

    quorum_afterwards = _majority(voters.total + 1)
    is_second_member = voters.total == voters.started == 1
    if not as_learner and not is_second_member and voters.started < quorum_afterwards:
        return NOT_ENOUGH_STARTED

    is_quorum_enough = rules.adds_beside_unconnected and voters.total > 1
    min_connected = quorum_afterwards if is_quorum_enough else voters.total
    return UNHEALTHY_CLUSTER if voters.connected < min_connected else None


def refuses_promotion(rules: Rules, voters: Voters) -> str | None:
    """Return the error with which etcd rejects the promotion of a learner that has caught up, or None."""
    if rules.is_strict and voters.started + 1 < _majority(voters.total + 1):
        return NOT_ENOUGH_STARTED
    return None


def refuses_removal(rules: Rules, voters: Voters, *, left: int, left_started: int, is_down: bool) -> str | None:
    """Return the error with which etcd rejects the removal of a voter, or None.

    Args:
        voters: The voters before the removal.
        left: How many voters would remain.
        left_started: How many of the remaining voters have started.
        is_down: Whether the voter is disconnected from the member that handles the request.
    """
    if not rules.is_strict:
        return None
    if left_started < _majority(left):
        return NOT_ENOUGH_STARTED
    if not is_down and voters.connected - 1 < _majority(voters.total - 1):
        return UNHEALTHY_CLUSTER
    return None


def _majority(count: int) -> int:
    return count // 2 + 1

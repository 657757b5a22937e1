"""The states that ``core/observation/diagnosis.py`` distinguishes.

The status reports these codes, so they must not change.
"""

from enum import StrEnum


class Service(StrEnum):
    """What the cluster's clients get. The first state that matches applies."""

    NO_CLUSTER = "no_cluster"
    """The cluster is stopped, or has not formed yet."""
    STALLED = "stalled"
    """A voter serves quorum reads, which need only heartbeats. But writes fail, and nothing is committed."""
    READ_ONLY = "read_only"
    """A voter serves quorum reads, and an alarm or a write fence blocks writes."""
    SLOW = "slow"
    """A voter serves quorum reads, and a voter is slow."""
    SERVING = "serving"
    """A voter serves quorum reads. That proves a quorum, also if the other voters cannot be read."""
    DOWN = "down"
    """Too many voters are gone, down or without a leader for a majority."""
    UNKNOWN = "unknown"
    """Neither a quorum nor its loss is proven. Clients may be served."""

    @property
    def has_quorum(self) -> bool:
        """Whether a voter has served a quorum read."""
        return self in {Service.STALLED, Service.READ_ONLY, Service.SLOW, Service.SERVING}

    @property
    def accepts_writes(self) -> bool:
        """Whether the cluster is known to work for its clients."""
        return self in {Service.SLOW, Service.SERVING}


class MemberState(StrEnum):
    """What is known about one member. The first state that matches applies."""

    GONE = "gone"
    """Its instance is terminated or shutting down, and it does not respond."""
    JOINING = "joining"
    """It is a learner, or has never started."""
    SLOW = "slow"
    """It runs, but a login or a quorum read timed out."""
    HEALTHY = "healthy"
    """It has served a quorum read."""
    OUT_OF_REACH = "out_of_reach"
    """No connection to it opens, but it takes part in the cluster."""
    NO_LEADER = "no_leader"
    """It reports that it knows no leader."""
    DOWN = "down"
    """Its host refuses connections or is stopped, or another etcd responds at its address."""
    UNKNOWN = "unknown"
    """It does not respond, or the function's own credentials have failed. It may serve its clients."""

    @property
    def may_serve(self) -> bool:
        """Whether the member may be part of a quorum now. Unreachable never means absent, and slow never means dead."""
        return self not in {MemberState.GONE, MemberState.NO_LEADER, MemberState.DOWN}

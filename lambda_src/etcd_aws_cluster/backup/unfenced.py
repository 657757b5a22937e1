"""Snapshots of a cluster whose writes are not stopped first. It may be corrupt, or have lost its quorum."""

from collections.abc import Callable, Collection, Mapping, Sequence

from ..api.payloads import TakenSnapshot
from ..core.errors import EtcdError
from ..core.facts.model import InstanceId, MemberStatus
from ..core.facts.v2_keys import has_v2_keys
from ..core.ports import EtcdApi
from ..runtime.members import NoQuorumError, best_member, with_v2_store
from ..runtime.telemetry import logger
from .divergence import data_differs


def best_surviving_member(statuses: Sequence[MemberStatus], near: Collection[str] = ()) -> MemberStatus:
    """Return a healthy member or, without a quorum, the surviving member with the newest data.

    Raises:
        NoQuorumError: No member can be read.
    """
    if any(status.is_linearizable for status in statuses):
        return best_member(statuses, near)

    survivors = [status for status in statuses if status.raft_index]  # the index is 0 if a member did not respond
    if not survivors:
        raise NoQuorumError(statuses, is_ending_cluster=True)
    # The last checks of a restore compare revisions, so the revision decides here too.
    return max(survivors, key=lambda status: (status.revision or 0, status.raft_index))


def take_with_fallback(
    best: MemberStatus, statuses: Sequence[MemberStatus], take: Callable[[MemberStatus], TakenSnapshot]
) -> tuple[MemberStatus, TakenSnapshot]:
    """Take a snapshot of the best member, or else of another with the same data. Return that member too.

    A member whose disk hangs still reports its status, but may be unable to send a snapshot.
    """
    others = [status for status in statuses if status is not best and status.raft_index]
    equals = [status for status in others if (status.revision, status.data_hash) == (best.revision, best.data_hash)]

    *preferred, last = [best, *equals]
    for member in preferred:
        try:
            return member, take(member)
        except EtcdError as error:
            logger.warning("a member sent no snapshot", extra={"member": member.endpoint, "error": str(error)})
    return last, take(last)


def take_from_best_survivor(
    statuses: Sequence[MemberStatus],
    voters: Mapping[str, InstanceId | None],
    take: Callable[[MemberStatus], TakenSnapshot],
    near: Collection[str] = (),
) -> TakenSnapshot:
    """Take a snapshot of a healthy member. If there is no quorum, use the surviving member with the newest data.

    Args:
        voters: The instance of each voter, by its client URL.
        near: The client URLs in the function's own zone.

    Returns:
        The snapshot. If the members' data differs, ``members_differ`` is set. Without a quorum, other keys are set:
        ``has_quorum`` (False), the member's ``cluster`` ID and ``revision``, and ``silent`` (the unresponsive voters).

    Raises:
        NoQuorumError: No member can be read.
    """
    best = best_surviving_member(statuses, near)
    member, snapshot = take_with_fallback(best, statuses, take)
    if best.is_linearizable:
        if data_differs(statuses):
            snapshot["members_differ"] = True
        return snapshot

    unresponsive = voters.keys() - {status.endpoint for status in statuses if status.raft_index}
    snapshot["has_quorum"] = False
    snapshot["silent"] = sorted(voters[endpoint] or endpoint for endpoint in unresponsive)
    snapshot["cluster"] = f"{member.cluster_id or 0:x}"
    snapshot["revision"] = member.revision
    return snapshot


def mark_v2_keys(snapshot: TakenSnapshot, etcd: EtcdApi, statuses: Sequence[MemberStatus]) -> TakenSnapshot:
    """Mark a snapshot if the members have keys of the v2 API. Its caller may be unable to read the status."""
    if has_v2_keys([with_v2_store(etcd, status) for status in statuses]):
        return {**snapshot, "v2_keys": True}
    return snapshot

"""Compares the members' data, to find out whose snapshots have to be stored (docs/contributing/decisions/0036)."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace

from ..core.errors import EtcdError
from ..core.facts.model import DataHash, MemberStatus
from ..core.facts.quorum import majority
from ..core.facts.releases import remembers_checksums
from ..core.ports import EtcdApi
from ..core.stored.record import ClusterRecord
from .divergence import find_divergence
from .unfenced import best_surviving_member

_NO_QUORUM = (
    "There was no quorum, so the final snapshot is from the responding member with the newest data. If a quorum "
    "returns before the instances terminate, its writes are lost."
)
_NOT_COMPARED = "The members' data were not compared, because too few of them reported a checksum."
_CORRECT_DATA_UNKNOWN = (
    "the members have different data, and it is unknown whose data is correct (see the alarm Corrupt)"
)


@dataclass(frozen=True, kw_only=True)
class Comparison:
    """Which members have which data.

    Attributes:
        members: The members that were read, with their checksums if those are known.
        sources: The members with the best data. Any one of them can send the final snapshot.
        ambiguity: Why other members' data may be the correct data. None if nothing suggests that.
        warning: What the operator should know about the comparison.
        fence_error: Why a cluster with a quorum has no fence. None if it has one, or needs none.
    """

    members: Sequence[MemberStatus]
    sources: Sequence[MemberStatus]
    is_fenced: bool
    ambiguity: str | None = None
    warning: str | None = None
    fence_error: str | None = None

    @property
    def variants(self) -> list[MemberStatus]:
        """One member for each other variant of the data. Another revision is a variant too."""
        groups = _by_checksum(self.members)
        return [members[0] for checksum, members in groups.items() if checksum != self.sources[0].data_hash]

    def unsaved(self, voters: Sequence[str], stored: Sequence[MemberStatus]) -> set[str]:
        """Return the client URLs of the voters that may have better data than any stored snapshot."""
        if self.ambiguity:
            checksums = {member.data_hash for member in stored if member.data_hash}
            saved = [*stored, *(member for member in self.members if member.data_hash in checksums)]
        elif any(member.is_linearizable for member in self.sources):
            return set()
        else:
            saved = [member for member in self.members if member.raft_index]  # 0 if the member did not respond
        return set(voters) - {member.endpoint for member in saved}


def compare_fenced(etcd: EtcdApi, statuses: Sequence[MemberStatus], voter_count: int) -> Comparison:
    """Compare members that have applied the write fence, and so should all have the same data."""

    def with_checksum(status: MemberStatus) -> MemberStatus:
        """Add the checksum of a member's data, unless its etcd is too old for that or the call fails."""
        with suppress(EtcdError):
            if remembers_checksums(status.version):
                return replace(status, data_hash=etcd.hash_data(status.endpoint))
        return status

    with ThreadPoolExecutor(len(statuses)) as pool:
        members = list(pool.map(with_checksum, statuses))

    groups = list(_by_checksum(members).values())
    largest_group = max(groups, key=len, default=members)  # without any checksum, no member is ruled out
    comparison = Comparison(members=members, sources=largest_group, is_fenced=True)
    if groups and len(largest_group) >= majority(voter_count):
        return comparison
    if len(groups) > 1:
        group_names = [", ".join(member.endpoint for member in group) for group in groups]
        differences = " differs from ".join(sorted(group_names))
        return replace(comparison, ambiguity=f"no majority of the members has the same data: {differences}")
    return replace(comparison, warning=_NOT_COMPARED)


def compare_unfenced(etcd: EtcdApi, statuses: Sequence[MemberStatus], record: ClusterRecord) -> Comparison:
    """Compare the members of a cluster that is corrupt or has no quorum.

    Raises:
        NoQuorumError: No member can be read.
    """
    divergence = find_divergence(etcd, statuses, record)
    if divergence and divergence.correct:
        return Comparison(members=divergence.members, sources=divergence.correct, is_fenced=False)

    members = divergence.members if divergence else statuses
    source = best_surviving_member(members)
    return Comparison(
        members=members,
        sources=[source],
        is_fenced=False,
        ambiguity=_CORRECT_DATA_UNKNOWN if divergence else None,
        warning=None if source.is_linearizable else _NO_QUORUM,
    )


def without_fence(statuses: Sequence[MemberStatus], fence_error: str) -> Comparison:
    """Choose the source in a cluster that confirms reads, but did not arm the fence.

    The source has the highest revision, because the controller takes that revision for the snapshot's.
    """
    source = max(statuses, key=lambda status: (status.revision or 0, status.is_linearizable))
    return Comparison(members=statuses, sources=[source], is_fenced=False, fence_error=fence_error)


def _by_checksum(members: Sequence[MemberStatus]) -> dict[DataHash, list[MemberStatus]]:
    groups: dict[DataHash, list[MemberStatus]] = {}
    for member in members:
        if member.data_hash is not None:
            groups.setdefault(member.data_hash, []).append(member)
    return groups

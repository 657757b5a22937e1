"""Which voters have the correct data, according to their checksums (docs/contributing/decisions/0025)."""

from collections import Counter
from collections.abc import Collection, Iterable

from ..facts.model import DataHash, Member, MemberId, MemberStatus
from ..facts.quorum import majority
from ..stored.record import ClusterRecord
from .view import Membership


def have_same_data(membership: Membership) -> bool:
    """Whether all voters are known to have the same data. Learners report no checksum."""
    hashes = {data_hash_of(membership, voter) for voter in membership.voters}
    return len(hashes) == 1 and None not in hashes


def correct_data_hash(record: ClusterRecord, statuses: Iterable[MemberStatus]) -> DataHash | None:
    """Return the checksum of the correct data; None if it is unknown.

    The correct checksum is the one that a majority of all voters shares. Voters could also agree because they have
    copied the same corrupt database. So a voter counts only if it cannot have received a copy of the leader's database
    since all members' data last matched.
    """
    healthy = [status for status in statuses if status.member_id is not None and status.is_linearizable]
    voter_ids = {member.member_id for status in healthy for member in status.members or () if not member.is_learner}

    independent = [status for status in healthy if _has_own_data(record, status)]
    votes = Counter(status.data_hash for status in independent if status.is_hash_stable)
    for data_hash, count in votes.items():
        if count >= majority(len(voter_ids)):
            return data_hash
    return None


def corrupt_voter_ids(record: ClusterRecord, statuses: Collection[MemberStatus]) -> frozenset[MemberId]:
    """Return the voters whose data is corrupt. The set is empty if the correct data is unknown."""
    correct = correct_data_hash(record, statuses)
    if correct is None:
        return frozenset()

    stable = [status for status in statuses if status.is_hash_stable]
    return frozenset(status.member_id for status in stable if status.member_id and status.data_hash != correct)


def data_hash_of(membership: Membership, member: Member) -> DataHash | None:
    """Return the checksum of a member's data; None if it is unknown."""
    status = membership.responding.get(member.member_id)
    return status.data_hash if status else None


def _has_own_data(record: ClusterRecord, status: MemberStatus) -> bool:
    """Whether the member has neither restarted nor received a database copy since all members' data last matched.

    Either event changes the member's ``lineage``.
    """
    if not status.member_id or not status.lineage:
        return False
    return status.lineage == record.matching_lineages.get(status.member_id)

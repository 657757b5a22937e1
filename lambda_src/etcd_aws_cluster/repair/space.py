"""Plans how to free space in a full database, and finds the prefixes that use the most. This module does no I/O."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from ..core.facts.etcd_alarms import is_corruption, is_no_space, is_write_fence
from ..core.facts.model import EtcdAlarm, MemberId, MemberStatus
from ..core.facts.releases import can_corrupt_data
from ..core.observation.view import alarms_of

_PREFIX_PARTS = 2


@dataclass(frozen=True, slots=True)
class DefragmentStep:
    """Compact this member's history, and defragment it.

    Attributes:
        successor: The member that takes over the leadership first; None if this member is a follower, or is alone.
    """

    member: MemberStatus
    successor: MemberId | None


@dataclass(frozen=True, slots=True)
class DisarmStep:
    """Let etcd accept writes again."""

    alarms: Sequence[EtcdAlarm]


def defragmentation_problem(statuses: Sequence[MemberStatus]) -> str | None:
    """Return why no member may be defragmented now, or None if defragmenting is safe.

    Args:
        statuses: The status of each voter in the record.
    """
    return next(_problems(statuses), None)


def _problems(statuses: Sequence[MemberStatus]) -> Iterator[str]:
    """Yield the reasons against a defragmentation."""
    # A status has a member list only if a quorum has confirmed it.
    members = next((status.members for status in statuses if status.members), None)
    if members is None:
        errors = "; ".join(status.error for status in statuses if status.error)
        yield f"no quorum is confirmed ({errors}). For the remedy: etcd-aws explain QuorumLost"
        return

    healthy = {status.member_id for status in statuses if status.is_linearizable}
    for member in members:
        if member.is_learner:
            yield f"the new member {member} is still copying the database. Try again when it has become a voter"
        elif member.member_id not in healthy:
            yield f"all members must be healthy during a defragmentation, but {member} does not respond"
    alarms = alarms_of(statuses)
    if any(map(is_corruption, alarms)):
        yield "etcd reports that the members have different data. For the remedy: etcd-aws explain Corrupt"
    if any(map(is_write_fence, alarms)):
        yield "writes are stopped, because a stop or a restore is taking the final snapshot"

    for status in statuses:
        if can_corrupt_data(status.version):
            yield (
                f"etcd {status.version} can corrupt its data when it is defragmented. Upgrade etcd to a newer "
                "patch release"
            )


def next_step(statuses: Sequence[MemberStatus], done: Collection[MemberId]) -> DefragmentStep | DisarmStep | None:
    """Return the next step, or None. The followers are defragmented first, then the leader, then alarms are disarmed.

    Args:
        statuses: The statuses of all voters, which are healthy.
        done: The members that are already defragmented.
    """
    remaining = [status for status in statuses if status.member_id not in done]
    if remaining:
        member = min(remaining, key=lambda status: (_is_leader(status), status.endpoint))
        others = [status for status in statuses if status is not member]
        if not _is_leader(member) or not others:
            return DefragmentStep(member, successor=None)
        # The leader first hands over its leadership to the most up-to-date follower.
        successor = max(others, key=lambda status: status.raft_index)
        return DefragmentStep(member, successor.member_id)

    space_alarms = [alarm for alarm in alarms_of(statuses) if is_no_space(alarm)]
    if not space_alarms:
        return None
    return DisarmStep(sorted(space_alarms, key=lambda alarm: alarm.member_id))


def _is_leader(status: MemberStatus) -> bool:
    return status.member_id == status.leader_id


def prefix_of(key: bytes) -> bytes:
    """Return the prefix under which a key is counted: its first two folders, such as ``/registry/pods/``."""
    root = b"/" if key.startswith(b"/") else b""
    *folders, _name = key[len(root) :].split(b"/")
    return root + b"".join(folder + b"/" for folder in folders[:_PREFIX_PARTS])


def history_sizes(versions: Iterable[tuple[bytes, bytes | None]]) -> Iterator[tuple[bytes, int]]:
    """Yield the key and the size of each version that a compaction drops: all but the last of each existing key.

    Args:
        versions: Each key and its value, the oldest first. The value of a deletion is None.
    """
    live_sizes: dict[int, int] = {}  # by the key's hash, which takes less memory than the key
    for key, value in versions:
        replaced_size = live_sizes.pop(hash(key), None)
        if replaced_size is not None:
            yield key, replaced_size

        if value is None:
            yield key, len(key)
        else:
            live_sizes[hash(key)] = len(key) + len(value)


def largest(sizes: Iterable[tuple[bytes, int]], count: int) -> Sequence[tuple[bytes, int, int]]:
    """Return the ``count`` largest prefixes, each as (prefix, bytes, number of sizes)."""
    bytes_by_prefix: Counter[bytes] = Counter()
    keys_by_prefix: Counter[bytes] = Counter()
    for key, size in sizes:
        prefix = prefix_of(key)
        bytes_by_prefix[prefix] += size
        keys_by_prefix[prefix] += 1
    return [(prefix, size, keys_by_prefix[prefix]) for prefix, size in bytes_by_prefix.most_common(count)]

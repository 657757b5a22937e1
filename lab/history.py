"""What the clients of a cluster saw, and the checks for lost writes and stale reads."""

import itertools
import math
from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from lab.kv import Header, Stored

_SHOWN: Final = 5
_STATED_S: Final = 1.0  # a restore states its time in whole seconds


@dataclass(frozen=True)
class Write:
    """An acknowledged write. Times are monotonic seconds.

    Attributes:
        attempts: how often it was tried. Each failed try may have taken effect, even later than the acknowledged one.
        began: when the acknowledged try began.
        ended: when it was acknowledged.
    """

    key: str
    value: str
    header: Header
    attempts: int
    began: float
    ended: float


@dataclass(frozen=True)
class Read:
    """A linearizable read of a key whose write was acknowledged before; ``found`` is None if there was none."""

    key: str
    header: Header
    found: Stored | None
    began: float


@dataclass(frozen=True)
class Seen:
    """A member's status at one moment."""

    at: float
    url: str
    cluster_id: int
    member_id: int
    leader: int
    term: int


@dataclass(frozen=True, kw_only=True)
class Restore:
    """A restore, and the data that it has promised. Times are monotonic seconds.

    Attributes:
        requested_at: when the command stored its request. The clusters that answered before are replaced.
        stated: the time of the restored data, as the request states it.
        complete_until: the request states that earlier writes are kept.
        revision: the revision that was asked for, which counts in place of the times; 0 if none was.
        backed_up: a backup from this time was known to exist, so the restore must not choose older data.
    """

    requested_at: float
    stated: float
    complete_until: float = math.inf
    revision: int = 0
    backed_up: float = -math.inf

    def promises(self, write: Write) -> bool:
        """Whether the restored data must contain a write of a replaced cluster."""
        if self.revision:
            return write.header.revision <= self.revision
        return write.ended < max(min(self.stated, self.complete_until), self.backed_up)

    def excludes(self, write: Write, found: Stored) -> bool:
        """Whether a write of a replaced cluster is newer than the restored data can be."""
        if self.revision:
            return found.mod_revision > self.revision
        return write.attempts == 1 and write.began > self.stated + _STATED_S


@dataclass
class History:
    """What the clients saw, and the restores in their order. ``failures`` counts the tries that were repeated."""

    writes: list[Write] = field(default_factory=list)
    reads: list[Read] = field(default_factory=list)
    seen: list[Seen] = field(default_factory=list)
    failures: int = 0
    restores: list[Restore] = field(default_factory=list)

    def replaced_by(self, restore: Restore) -> list[Write]:
        """The writes of the clusters that a restore has replaced, including those that came after its request."""
        old = {write.header.cluster_id for write in self.writes if write.ended < restore.requested_at}
        old |= {seen.cluster_id for seen in self.seen if seen.at < restore.requested_at}
        return [write for write in self.writes if write.header.cluster_id in old]

    def durable_writes(self) -> list[Write]:
        """The writes that must be there: all but those in the window that a restore has stated to be lost."""
        given_up = {w.key for restore in self.restores for w in self.replaced_by(restore) if not restore.promises(w)}
        return [write for write in self.writes if write.key not in given_up]

    def longest_gap_s(self, since: float = 0.0) -> float:
        """The longest time without an acknowledgement, of those that ended after a moment."""
        ended = sorted(write.ended for write in list(self.writes))
        return max((after - before for before, after in itertools.pairwise(ended) if after >= since), default=0.0)


def find_problems(history: History, kept: Mapping[str, Stored], *, clusters: int = 1) -> list[str]:
    """Check that no acknowledged write is lost and that the order is linearizable. Return the problems.

    Args:
        history: of clients that have stopped.
        kept: all keys that they wrote, read linearizable afterwards.
        clusters: how many cluster ids are expected. Each restore adds one.
    """
    ids = [write.header.cluster_id for write in history.writes]
    ids += [read.header.cluster_id for read in history.reads]
    ids += [seen.cluster_id for seen in history.seen]
    durable = history.durable_writes()
    # A write that a restore gives up must still be readable from the cluster that has acknowledged it.
    keys, acknowledged = {write.key for write in durable}, {(w.key, w.header.cluster_id) for w in history.writes}
    reads = [read for read in history.reads if read.key in keys or (read.key, read.header.cluster_id) in acknowledged]
    return [
        *([] if history.writes else ["no write was acknowledged"]),
        *wrong_restores(history, kept),
        *lost_writes(durable, kept),
        *shared_revisions(history.writes),
        *disorder(history.writes),
        *missed_reads(reads, history.writes),
        *foreign_clusters(ids, clusters),
    ]


def lost_writes(writes: Iterable[Write], kept: Mapping[str, Stored], *, shown: int | None = _SHOWN) -> list[str]:
    """Acknowledged writes that are missing, or have another value or revision.

    A write that was tried several times may have taken effect several times, before and after the acknowledged try.

    Args:
        writes: those acknowledged.
        kept: what is there.
        shown: how many are named; None: all.
    """
    found_wrong = []
    for write in writes:
        found, revision = kept.get(write.key), write.header.revision
        if found is None:
            found_wrong.append(f"lost: {write.key}, acknowledged at revision {revision}, is not there")
        elif found.value != write.value:
            found_wrong.append(f"lost: {write.key} is {found.value!r}, acknowledged was {write.value!r}")
        elif not found.create_revision <= revision <= found.mod_revision or found.version > write.attempts:
            found_wrong.append(
                f"lost: {write.key} has revisions {found.create_revision} to {found.mod_revision} of {found.version} "
                f"writes, acknowledged was {revision} after {write.attempts} tries"
            )
        elif found.version == 1 and found.mod_revision != revision:
            found_wrong.append(f"lost: {write.key} has revision {found.mod_revision}, acknowledged was {revision}")
    return found_wrong if shown is None else some(found_wrong)


def wrong_restores(history: History, kept: Mapping[str, Stored]) -> list[str]:
    """How the data differs from what the last restore has stated: it ends too early, or it contains later writes."""
    if not history.restores:
        return []
    restore, problems = history.restores[-1], []
    replaced, durable = history.replaced_by(restore), {write.key for write in history.durable_writes()}
    missing = [write for write in replaced if write.key in durable and write.key not in kept]
    if missing and not restore.revision:
        early_s = restore.stated - min(write.ended for write in missing)
        problems.append(
            f"restore: {len(missing)} promised writes are missing, "
            f"the first acknowledged {abs(early_s):.2f} s {'before' if early_s > 0 else 'after'} the stated time"
        )
    return problems + some(
        f"restore: {write.key}, acknowledged at revision {write.header.revision}, is newer than the restore point"
        for write in replaced
        if write.key in kept and restore.excludes(write, kept[write.key])
    )


def shared_revisions(writes: Iterable[Write]) -> list[str]:
    """Acknowledged writes of different keys that got one revision: two leaders accepted writes."""
    keys: dict[int, set[str]] = defaultdict(set)
    for write in writes:
        keys[write.header.revision].add(write.key)
    return some(
        f"revision {revision} was given to {', '.join(sorted(shared))}"
        for revision, shared in keys.items()
        if len(shared) > 1
    )


def disorder(writes: Iterable[Write]) -> list[str]:
    """Writes whose revision is lower than that of one that was acknowledged before they began."""
    begins = sorted(writes, key=lambda write: write.began)
    ends = sorted(begins, key=lambda write: write.ended)
    found, done, newest = [], 0, None
    for write in begins:
        while done < len(ends) and ends[done].ended < write.began:
            if newest is None or ends[done].header.revision > newest.header.revision:
                newest = ends[done]
            done += 1
        if newest is not None and write.header.revision <= newest.header.revision and write.key != newest.key:
            found.append(
                f"order: {write.key} got revision {write.header.revision}, and began after {newest.key} "
                f"had been acknowledged with {newest.header.revision}"
            )
    return some(found)


def missed_reads(reads: Iterable[Read], writes: Iterable[Write]) -> list[str]:
    """Linearizable reads that did not see a write that was acknowledged before they began."""
    written = {write.key: write for write in writes}
    found = []
    for read in reads:
        write = written[read.key]
        if read.found is None or read.found.value != write.value or read.header.revision < write.header.revision:
            found.append(
                f"read: {read.key}, acknowledged at revision {write.header.revision}, read at {read.header.revision} "
                f"from member {read.header.member_id:x}, found {read.found}"
            )
    return some(found)


def foreign_clusters(ids: Iterable[int], most: int = 1) -> list[str]:
    """More cluster ids in the answers than there were clusters."""
    found = sorted(set(ids))
    return [] if len(found) <= most else [f"several clusters answered: {', '.join(f'{each:x}' for each in found)}"]


def some(problems: Iterable[str]) -> list[str]:
    """The first few problems of a kind, and how many more there are."""
    found = list(problems)
    more = [f"... and {len(found) - _SHOWN} more of these"] if len(found) > _SHOWN else []
    return found[:_SHOWN] + more

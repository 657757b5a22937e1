"""What has changed below a prefix, and which keys can be restored. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from ..api.key_names import show
from ..api.payloads import KeyNames

_MAX_WRITES = 127
"""etcd accepts 128 operations (``--max-txn-ops``). Each write is a transaction in one, and one level counts more."""
_MAX_BYTES = 1024 * 1024
"""etcd accepts requests of 1.5 MiB (``--max-request-bytes``)."""
_KEY_BYTES = 100
"""What a key needs in a request beside itself and its value."""
_NAMES = 50

Listing = Mapping[bytes, int]
"""The keys below a prefix at some revision, each with the revision that wrote it."""


class Kind(StrEnum):
    """What has happened to a key."""

    DELETED = "deleted"
    OVERWRITTEN = "overwritten"
    CREATED = "created"


class Event(NamedTuple):
    """One change of one key."""

    revision: int
    key: bytes
    kind: Kind


@dataclass
class Run:
    """Changes that belong together: successive revisions of the same kind, in which no key changes twice."""

    first: int
    last: int
    keys: dict[bytes, Kind] = field(default_factory=dict)

    def count(self, kind: Kind) -> int:
        """Return how many keys have changed like that."""
        return sum(each is kind for each in self.keys.values())


class Value(NamedTuple):
    """What a key had at some revision. If there was no such key, ``modified`` is 0. So is ``lease`` without a lease."""

    value: bytes = b""
    modified: int = 0
    lease: int = 0


class Change(NamedTuple):
    """A key that has been deleted or written since an earlier revision."""

    key: bytes
    then: Value
    now: Value

    @property
    def has_lease(self) -> bool:
        """Whether the key belongs to an owner, who keeps its lease alive.

        Without the owner it would stay for ever. If it is a lock, nobody would get it again.
        """
        return bool(self.then.lease or self.now.lease)

    @property
    def is_lost(self) -> bool:
        """Whether the earlier value is to be written back."""
        return self.differs and not self.has_lease

    @property
    def differs(self) -> bool:
        """Whether the key is deleted, or has another value."""
        return not self.now.modified or self.now.value != self.then.value


def runs(events: Iterable[Event]) -> list[Run]:
    """Return the runs in which keys have changed, in the order of the events."""
    found: list[Run] = []
    last_kinds: set[Kind] = set()
    for revision, changes in _by_revision(events):
        kinds = set(changes.values())
        if kinds == last_kinds and found[-1].keys.keys().isdisjoint(changes.keys()):
            found[-1].last = revision
            found[-1].keys |= changes
        else:
            found.append(Run(revision, revision, changes))
        last_kinds = kinds
    return found


def _by_revision(events: Iterable[Event]) -> Iterator[tuple[int, dict[bytes, Kind]]]:
    revision, changes = 0, dict[bytes, Kind]()
    for event in events:
        if event.revision != revision:
            if changes:
                yield revision, changes
            revision, changes = event.revision, {}
        changes[event.key] = event.kind
    if changes:
        yield revision, changes


def changed(then: Listing, now: Listing) -> list[bytes]:
    """Return the keys of an earlier revision that have been deleted or written since."""
    return sorted(key for key, modified in then.items() if now.get(key) != modified)


def batches(changes: Iterable[Change]) -> Iterator[list[Change]]:
    """Yield the changes in pieces whose values etcd accepts as one transaction each."""
    batch, size = list[Change](), 0
    for change in changes:
        needed = 2 * len(change.key) + len(change.then.value) + _KEY_BYTES  # the condition has the key too
        if batch and (len(batch) == _MAX_WRITES or size + needed > _MAX_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(change)
        size += needed
    if batch:
        yield batch


def events_between(before: Listing, after: Listing, revision: int) -> list[Event]:
    """Return what one revision has done, from the listings before and after it."""
    written = [key for key, modified in after.items() if before.get(key) != modified]
    events = [Event(revision, key, Kind.OVERWRITTEN if key in before else Kind.CREATED) for key in written]
    return events + [Event(revision, key, Kind.DELETED) for key in before if key not in after]


def events_across_gap(before: Listing, after: Listing, first: int) -> list[Event]:
    """Return what unknown revisions have done, from the listings before and after them.

    A deletion leaves no trace of its revision, so it gets the ``first`` one. So does a key that a restore has set back.
    """
    events = events_between(before, after, first)
    return sorted(event._replace(revision=max(first, after.get(event.key, first))) for event in events)


def names(keys: Sequence[bytes]) -> KeyNames:
    """Return how many keys there are, and the first ones."""
    return {"count": len(keys), "names": [show(key) for key in sorted(keys)[:_NAMES]]}

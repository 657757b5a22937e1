"""Reads the changes in a snapshot, which contains etcd's history since the last compaction."""

from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from ..core.errors import EtcdError
from ..snapshot.mvcc import Database
from .events import Event, Kind, Listing
from .keys import MAX_KEYS


class SnapshotHistory(NamedTuple):
    """The events of some keys after ``first_revision`` and up to ``last_revision``, with a listing at each end.

    Attributes:
        first_keys: The keys at ``first_revision``; None if the snapshot has earlier events, which were left out.
        last_keys: The keys at ``last_revision``.
    """

    first_revision: int
    last_revision: int
    events: Sequence[Event]
    first_keys: Listing | None
    last_keys: Listing


def read_history(
    database: Database, is_wanted: Callable[[bytes], bool], *, until: int, max_events: int
) -> SnapshotHistory:
    """Return a snapshot's newest events up to the revision ``until``, and the keys before and after those events.

    At most ``max_events`` events are returned, unless a single revision has more. If the snapshot's history begins
    after ``until``, the result has no events, and lists the keys at that beginning.
    """
    # Entries up to this revision only show which keys existed then. The later entries are the events.
    compacted = max(1, database.compacted)
    last_revision = max(compacted, min(until, database.revision))

    first_revision = compacted  # the returned events begin just after this revision
    events: deque[Event] = deque()
    keys: dict[bytes, int] = {}  # the keys that exist so far, each with the revision of its last write
    first_keys: Listing | None = None
    for key, value, revision, _ in database.versions(is_wanted):
        if revision > last_revision:
            break
        if revision > compacted:
            if first_keys is None:  # this is the first event
                first_keys = dict(keys)
            kind = _kind(is_deleted=value is None, existed=key in keys)
            events.append(Event(revision, key, kind))
            # Drop the oldest events above the limit, but none of the current revision.
            while len(events) > max_events and events[0].revision < revision:
                first_revision = events.popleft().revision

        if value is None:
            keys.pop(key, None)
        else:
            keys[key] = revision
        if len(keys) > MAX_KEYS:
            raise EtcdError(f"more than {MAX_KEYS} keys match. Choose a longer prefix")

    were_events_dropped = first_revision > compacted
    if were_events_dropped:  # only some events of ``first_revision`` may be left, so drop those too
        later_events = [event for event in events if event.revision > first_revision]
        return SnapshotHistory(first_revision, last_revision, later_events, first_keys=None, last_keys=keys)

    if first_keys is None:  # there was no event
        first_keys = keys
    return SnapshotHistory(first_revision, last_revision, events, first_keys=first_keys, last_keys=keys)


def _kind(*, is_deleted: bool, existed: bool) -> Kind:
    if is_deleted:
        return Kind.DELETED
    return Kind.OVERWRITTEN if existed else Kind.CREATED

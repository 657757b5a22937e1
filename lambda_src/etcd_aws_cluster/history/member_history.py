"""Reads the changes in a member's own history, without stalling the member.

For a watch from an old revision, etcd loads the values of all later revisions into memory, whatever the prefix. It does
so again for each 1,000 revisions, under the lock that writes need. So only the newest revisions are watched, and older
changes are found by comparing listings.
"""

from collections.abc import Iterator, Sequence

from ..api.key_names import KeyPattern
from .events import Event, Listing, events_between
from .keys import Keys

Step = tuple[Sequence[Event], int]
"""Events, and the revision before them."""

WATCHED_REVISIONS = 1_000
WATCHED_REVISIONS_OF_SMALL_DATABASE = 10_000
MAX_WATCHED_BYTES = 32 * 10**6
_SMALL_DATABASE_BYTES = 100 * 10**6
_SMALL_WRITE_BYTES = 2048
_FIRST_WINDOW = 16
_MAX_WINDOW_GROWTH = 128
_STRIDE = 10_000
"""The keys are compared at revisions that are at most this far apart."""


class MemberHistory:
    """The changes of the keys that match any of the patterns.

    Attributes:
        oldest_revision: The first revision that the member can still read.
        newest_revision: The last revision before the search began.
    """

    def __init__(self, keys: Keys, patterns: Sequence[KeyPattern]) -> None:
        self._keys = keys
        self._patterns = patterns
        self.newest_revision = keys.revision()
        self.oldest_revision = keys.oldest_revision()

    def events_from_watch(self, stop_revision: int, end: int) -> Iterator[Step]:
        """Yield the events after ``stop_revision`` up to the revision ``end`` in batches, the newest batch first.

        Each batch comes with the revision just before the range that it covers.

        For a watch, the member loads everything from the watch's start to the newest revision, and the size of that is
        unknown in advance. So the first watch covers a small window of the newest revisions, and each further watch a
        larger window. This stops early at the maximum window, or if the next watch would probably overload the member.
        """
        is_small_database = self._keys.database_bytes < _SMALL_DATABASE_BYTES
        max_window = WATCHED_REVISIONS_OF_SMALL_DATABASE if is_small_database else WATCHED_REVISIONS
        lowest_start = max(stop_revision, self.newest_revision - max_window)

        window = _FIRST_WINDOW  # a number of revisions
        while end > lowest_start:
            start = max(lowest_start, self.newest_revision - window)
            watched = self._keys.events(self._patterns, start, self.newest_revision)
            if start < end:  # otherwise the window does not reach back to ``end`` yet, and only measures the sizes
                yield [event for event in watched.events if event.revision <= end], start
                end = start  # the later events have now been yielded

            # With a small database and small writes, even the largest window is safe.
            if is_small_database and max(watched.mean_bytes, self._keys.mean_write_bytes) < _SMALL_WRITE_BYTES:
                window = max_window
                continue

            next_window = window + min(window, _MAX_WINDOW_GROWTH)
            expected_bytes = watched.total_bytes * next_window / window
            if expected_bytes > MAX_WATCHED_BYTES:
                return
            window = next_window

    def events_from_listings(self, stop_revision: int, end: int) -> Iterator[Step]:
        """Yield the events after ``stop_revision`` up to the revision ``end``, one revision at a time, newest first.

        Each list of events comes with the revision before it, from which the search continues. A list may be empty.

        The events come from comparing listings. A listing has the keys that exist at a revision, each with the revision
        of its last write. It does not show when a key was deleted, so a binary search finds that revision.
        """
        listing = self.list(end)
        while end > stop_revision:
            start = max(stop_revision, end - _STRIDE)
            changed_at = self._find_last_change(listing, start, end)
            if changed_at is None:
                end = start
                yield [], end
                continue

            end = changed_at - 1
            earlier_listing = self.list(end)
            yield events_between(earlier_listing, listing, changed_at), end
            listing = earlier_listing

    def _find_last_change(self, listing: Listing, low: int, high: int) -> int | None:
        """Return the revision after ``low`` that led to the listing at ``high``; None if ``low`` has the same keys.

        From the listing's last write on, each revision has all of the listed keys unchanged. So an equal count means an
        equal listing, and counting costs the member a fraction of listing.
        """
        # As in ``_count``, a key counts once for each pattern that it matches.
        count_at_high = sum(pattern.matches(key) for pattern in self._patterns for key in listing)
        last_write = max(listing.values(), default=0)
        if last_write > low:
            low = last_write - 1
        elif self._count(low) == count_at_high:
            return None

        middle = low + 1  # the change is usually the last write, so the binary search tries that revision first
        while high > low + 1:
            if self._count(middle) == count_at_high:
                high = middle
            else:
                low = middle
            middle = (low + high) // 2
        return high

    def _count(self, revision: int) -> int:
        return sum(self._keys.count(pattern, revision) for pattern in self._patterns)

    def list(self, revision: int) -> Listing:
        """Return the matching keys that exist at a revision, each with the revision of its last write."""
        keys: dict[bytes, int] = {}
        for pattern in self._patterns:
            keys |= self._keys.list(pattern, revision)
        return keys

    def refresh_oldest_revision(self) -> bool:
        """Read ``oldest_revision`` from etcd again, and return whether a compaction has changed it."""
        previous = self.oldest_revision
        self.oldest_revision = self._keys.oldest_revision()
        return self.oldest_revision != previous

"""Reads and writes etcd's keys. Reads can use any revision that is not compacted."""

from base64 import b64decode, b64encode
from bisect import bisect_left, bisect_right
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import closing
from datetime import timedelta
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from ..api.key_names import KeyPattern
from ..core.access.users import prefix_range
from ..core.errors import EtcdError, ResponseTooLongError
from ..etcd.watch import watch
from .events import Change, Event, Kind, Listing, Value

if TYPE_CHECKING:
    from ..etcd.client import EtcdClient

MAX_KEYS = 500_000
"""More keys do not fit into the function's memory."""
_MAX_PAGE_KEYS = 10_000
_FIRST_LISTING_PAGE_KEYS = 100
_LISTING_PAGE_BYTES = 32 * 10**6
"""Before 3.7, etcd loads the values of a page even if only its keys are requested."""
_EVENT_OVERHEAD_BYTES = 100
"""The approximate size of an event, apart from its key and its value."""
_MAX_READS = 128
"""etcd's limit for a transaction (``--max-txn-ops``)."""
_MAX_RANGE_READS = 1000
"""A call that runs out of time discards the rest of its page."""
_MAX_RANGE_WASTE = 2
"""A range is read if it has at most this many times the wanted keys."""
_FIRST_PAGE_VALUES = 24
"""This many values fit into a response, even if each has etcd's default maximum size of 1.5 MiB."""
_TOO_LARGE = ("request is too large", "too many operations", "larger than max")
"""etcd's limits can be changed by flags, so a request that exceeds one is halved."""
_PAGE_BYTES = 8 * 1024 * 1024
_READ_TIMEOUT = timedelta(minutes=1)
_STATUS_TIMEOUT = timedelta(seconds=2)
_MAINTENANCE_TIMEOUT = timedelta(minutes=13)
PROBE = b"etcd-aws-cluster-probe"
_NO_SPACE = "etcdserver: mvcc: database space exceeded"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
"""etcd's error message for a revision that is no longer in its history."""


class WatchResult(NamedTuple):
    """The matching events of a watch, and the size of all events that the member had to load for it."""

    events: Sequence[Event]
    total_bytes: int
    mean_bytes: float


class WriteResult(NamedTuple):
    """The outcome of restoring some keys.

    Attributes:
        conflicts: The keys that were not written, because somebody has changed them meanwhile.
        too_large: The keys that were not written, because their values are too large for etcd.
        revisions: Revisions that are known to consist of these writes.
    """

    conflicts: tuple[bytes, ...] = ()
    too_large: tuple[bytes, ...] = ()
    revisions: tuple[int, ...] = ()


class DatabaseSize(NamedTuple):
    """A member's database file, its used part, and the member's own quota, which can differ from the stack's setting.

    The quota is 0 or less if it is unknown or disabled.
    """

    file_bytes: int
    used_bytes: int
    quota_bytes: int


class Keys:
    """The keys of a cluster, as one member knows them."""

    def __init__(self, etcd: EtcdClient, endpoint: str, database_bytes: int = 0) -> None:
        self._etcd = etcd
        self._endpoint = endpoint
        self.database_bytes = database_bytes  # the used part of the member's database; 0 if it is unknown

    @cached_property
    def mean_write_bytes(self) -> float:
        """The mean size of the writes since the member's start."""
        metrics = self._etcd.read_metrics(self._endpoint)
        return metrics.written_bytes / max(1, metrics.writes)

    def database_size(self) -> DatabaseSize:
        """Return the size of the member's database at its last commit."""
        status = self._call("/maintenance/status", {}, _STATUS_TIMEOUT)
        return DatabaseSize(
            file_bytes=int(status.get("dbSize", 0)),
            used_bytes=int(status.get("dbSizeInUse", 0)),
            quota_bytes=int(status.get("dbSizeQuota", 0)) or self._quota_from_metrics,
        )

    @cached_property
    def _quota_from_metrics(self) -> int:
        """Before etcd 3.6, only the metrics have the quota."""
        return self._etcd.read_metrics(self._endpoint).quota_bytes

    def revision(self) -> int:
        """Return the current revision."""
        response = self._call("/kv/range", _key(PROBE))  # any read will do: its header has the revision
        return int(response["header"]["revision"])

    def oldest_revision(self) -> int:
        """Return the first revision that can still be read."""
        try:
            # Reading any key at revision 1 succeeds only if etcd has never compacted.
            self._call("/kv/range", {**_key(PROBE), "revision": "1"})
        except EtcdError as error:
            if error.message != COMPACTED:
                raise
        else:
            return 1

        # Only a watch reports where the history begins.
        for response in self._watch({**_key(PROBE), "start_revision": "1"}):
            if "compact_revision" in response:
                return int(response["compact_revision"])
        raise EtcdError(f"etcd at {self._endpoint} did not report the oldest revision that it still has")

    def list(self, pattern: KeyPattern, revision: int) -> Listing:
        """Return the keys that match a pattern at a revision.

        Raises:
            EtcdError: There are too many keys, or etcd no longer has this revision.
        """
        listing: dict[bytes, int] = {}
        key_range = _key(pattern.start) if pattern.is_exact else _range(pattern.start)
        for page in self._pages(key_range, revision, _FIRST_LISTING_PAGE_KEYS, keys_only=True):
            listing |= {b64decode(kv["key"]): int(kv["mod_revision"]) for kv in page}
            if len(listing) > MAX_KEYS:
                raise EtcdError(f"more than {MAX_KEYS} keys match. Choose a longer prefix")

        # A very long key is named by its beginning and a digest. Leave out other keys with the same beginning.
        if pattern.digest:
            return {key: mod_revision for key, mod_revision in listing.items() if pattern.matches(key)}
        return listing

    def count(self, pattern: KeyPattern, revision: int) -> int:
        """Return how many keys match a pattern at a revision. etcd counts a prefix in one pass over its index."""
        if pattern.is_exact or pattern.digest:
            return len(self.list(pattern, revision))
        response = self._call("/kv/range", {**_range(pattern.start), "revision": str(revision), "count_only": True})
        return int(response.get("count", 0))

    def sizes(self, revision: int) -> Iterator[tuple[bytes, int]]:
        """Yield every key with the combined size of the key and its value."""
        for page in self._pages(_range(b""), revision, _FIRST_PAGE_VALUES):
            for kv in page:
                key = b64decode(kv["key"])
                yield key, len(key) + _value_bytes(kv)

    def accepts_writes(self) -> bool:
        """Whether etcd has the space to accept writes.

        This sends a conditional write whose condition is never true. Nothing is written, but etcd checks its quota.
        """
        never_true = {**_key(PROBE), "target": "VERSION", "result": "LESS", "version": "0"}
        try:
            self._call("/kv/txn", {"compare": [never_true], "success": [{"request_put": _key(PROBE)}]})
        except EtcdError as error:
            if error.message != _NO_SPACE:
                raise
            return False
        return True

    def events(self, patterns: Sequence[KeyPattern], start: int, end: int) -> WatchResult:
        """Return the matching events after the revision ``start`` up to ``end``, and the size of all events read.

        ``end`` must already exist. Only an event at ``end`` shows that the watch has reached that revision, so the
        watch covers all keys. The member sends many revisions in one message, so the caller must keep the range small.
        """
        matching: list[Event] = []
        total_count = 0
        total_bytes = 0
        request = {**_range(b""), "start_revision": str(start + 1), "fragment": False}
        for raw_event in _events_until(self._watch(request), end):
            event = event_of(raw_event)
            if any(pattern.matches(event.key) for pattern in patterns):
                matching.append(event)
            total_count += 1
            total_bytes += _EVENT_OVERHEAD_BYTES + len(event.key) + _value_bytes(raw_event["kv"])
        return WatchResult(matching, total_bytes, mean_bytes=total_bytes / max(1, total_count))

    def values(self, keys: Sequence[bytes], revision: int, listing: Listing) -> Iterator[Value]:
        """Yield the value of each of the sorted keys at a revision, given the listing of that revision."""
        existing_values = self._existing_values([key for key in keys if key in listing], revision, list(listing))
        absent = Value()
        return (next(existing_values) if key in listing else absent for key in keys)

    def _existing_values(self, keys: Sequence[bytes], revision: int, listed: Sequence[bytes]) -> Iterator[Value]:
        """Yield the values page by page. A range costs etcd a fraction of what its keys cost one by one."""
        max_page_size = max(_MAX_READS, min(_MAX_RANGE_READS, self._fitting_keys(len(listed))))
        start = 0
        page_size = _FIRST_PAGE_VALUES
        while page := keys[start : start + page_size]:
            keys_in_range = bisect_right(listed, page[-1]) - bisect_left(listed, page[0])
            try:
                if keys_in_range <= _MAX_RANGE_WASTE * len(page):
                    values = self._read_range(page, revision)
                else:
                    values = self._read_each(page[:_MAX_READS], revision)
            except EtcdError as error:
                page_size = _halve_or_raise(len(page), error)
                continue

            yield from values

            start += len(values)
            max_value_bytes = max(len(value.value) for value in values)
            page_size = _next_page_size(page_size, max_value_bytes, max_page_size)

    def _read_range(self, keys: Sequence[bytes], revision: int) -> Sequence[Value]:
        request = {**_key(keys[0]), "range_end": _base64(keys[-1] + b"\0"), "revision": str(revision)}
        kvs = {b64decode(kv["key"]): kv for kv in self._call("/kv/range", request)["kvs"]}
        return [_value(kvs[key]) for key in keys]

    def _read_each(self, keys: Sequence[bytes], revision: int) -> Sequence[Value]:
        reads = [{"request_range": {**_key(key), "revision": str(revision)}} for key in keys]
        responses = self._call("/kv/txn", {"success": reads})["responses"]
        return [_value(response["response_range"]["kvs"][0]) for response in responses]

    def write_back(self, changes: Sequence[Change]) -> WriteResult:
        """Restore the earlier values in one transaction, or in several if etcd finds it too large."""
        try:
            return self._write_unless_changed(changes)
        except EtcdError as error:
            if not any(message in error.message for message in _TOO_LARGE):
                raise
            if len(changes) == 1:
                return WriteResult(too_large=(changes[0].key,))

        middle = len(changes) // 2
        first = self.write_back(changes[:middle])
        second = self.write_back(changes[middle:])
        return WriteResult(
            first.conflicts + second.conflicts, first.too_large + second.too_large, first.revisions + second.revisions
        )

    def _write_unless_changed(self, changes: Sequence[Change]) -> WriteResult:
        """Write all keys if none has changed, which is the usual case. Otherwise let etcd decide for each key."""
        response = self._call("/kv/txn", _conditional_writes(changes))
        if response.get("succeeded"):
            return WriteResult(revisions=(int(response["header"]["revision"]),))
        if len(changes) == 1:
            return WriteResult(conflicts=(changes[0].key,))

        nested = [{"request_txn": _conditional_writes([change])} for change in changes]
        responses = self._call("/kv/txn", {"success": nested})["responses"]
        conflicts = (
            change.key
            for change, response in zip(changes, responses, strict=True)
            if not response["response_txn"].get("succeeded")
        )
        return WriteResult(conflicts=tuple(conflicts))

    def compact(self, revision: int) -> None:
        """Compact the history up to a revision, and wait until this member has finished. This is safe to repeat."""
        try:
            self._call("/kv/compaction", {"revision": str(revision), "physical": True}, _MAINTENANCE_TIMEOUT)
        except EtcdError as error:
            if error.message != COMPACTED:
                raise

    def defragment(self) -> None:
        """Defragment this member's database, and wait until that is done."""
        self._call("/maintenance/defragment", {}, _MAINTENANCE_TIMEOUT)

    def _pages(
        self, key_range: Mapping[str, object], revision: int, limit: int, *, keys_only: bool = False
    ) -> Iterator[Sequence[Mapping[str, Any]]]:
        """Yield a range of keys page by page. The page size starts at ``limit``, and adapts to the size of the data."""
        body = {**key_range, "revision": str(revision), "keys_only": keys_only}
        is_first_page = True
        while True:
            try:
                response = self._call("/kv/range", {**body, "limit": str(limit)})
            except EtcdError as error:
                limit = _halve_or_raise(limit, error)
                continue

            page = response.get("kvs")
            if not page:
                return
            yield page
            if not response.get("more"):
                return

            last_key = b64decode(page[-1]["key"])
            body["key"] = _base64(last_key + b"\0")  # the first possible key after this page
            if not keys_only:
                max_value_bytes = max(len(kv.get("value", "")) for kv in page)
                limit = _next_page_size(limit, max_value_bytes, _MAX_PAGE_KEYS)
            elif is_first_page:
                keys_in_range = int(response["count"])  # later pages count only the remaining keys
                limit = max(limit, min(_MAX_PAGE_KEYS, self._fitting_keys(keys_in_range)))
            is_first_page = False

    def _fitting_keys(self, keys_in_range: int) -> int:
        """Return how many of a range's keys fit into a page, in the worst case that the range fills the database."""
        return keys_in_range * _LISTING_PAGE_BYTES // max(1, self.database_bytes)

    def _watch(self, request: Mapping[str, object]) -> Generator[Mapping[str, Any]]:
        return watch(self._etcd, self._endpoint, request)

    def _call(self, path: str, body: Mapping[str, object], read_timeout: timedelta = _READ_TIMEOUT) -> Any:  # noqa: ANN401
        return self._etcd.call(self._endpoint, path, body, read_timeout)


def _events_until(responses: Generator[Mapping[str, Any]], end: int) -> Iterator[Mapping[str, Any]]:
    """Yield a watch's events up to the revision ``end``. The watch must cover all keys."""
    revision = 0
    with closing(responses):
        for response in responses:
            if compacted := response.get("compact_revision"):
                raise EtcdError(
                    f"etcd has compacted its history, so the changes before revision {compacted} are gone", COMPACTED
                )
            if response.get("canceled"):
                raise EtcdError(f"etcd has canceled the watch: {response}")

            for event in response.get("events", ()):
                revision = int(event["kv"]["mod_revision"])
                if revision > end:
                    return
                yield event

            # Every revision has an event, so the watch is sure to reach ``end``.
            is_continued = response.get("fragment")  # the next response may have more events of the same revision
            if revision == end and not is_continued:
                return


def event_of(event: Mapping[str, Any]) -> Event:
    """Parse an event from etcd's JSON gateway."""
    kv = event["kv"]
    if event.get("type") == "DELETE":
        kind = Kind.DELETED
    elif kv.get("create_revision") == kv["mod_revision"]:
        kind = Kind.CREATED
    else:
        kind = Kind.OVERWRITTEN
    return Event(int(kv["mod_revision"]), b64decode(kv["key"]), kind)


def _conditional_writes(changes: Sequence[Change]) -> Mapping[str, object]:
    """Return a transaction that restores the keys' earlier values or absence, unless one has changed again."""
    conditions = []
    writes = []
    for change in changes:
        key = _base64(change.key)
        conditions.append({"key": key, "target": "MOD", "mod_revision": str(change.current.mod_revision)})
        if change.earlier.mod_revision:
            writes.append({"request_put": {"key": key, "value": _base64(change.earlier.value)}})
        else:
            writes.append({"request_delete_range": {"key": key}})
    return {"compare": conditions, "success": writes}


def _next_page_size(previous_count: int, max_value_bytes: int, max_count: int) -> int:
    """Return how many values to request next: twice as many as before, unless that exceeds a limit.

    Args:
        max_value_bytes: The size of the largest value on the previous page. The next values may all be that large.
        max_count: The most values that one request may read.
    """
    fitting_values = _PAGE_BYTES // (max_value_bytes + 1)
    return max(1, min(max_count, 2 * previous_count, fitting_values))


def _halve_or_raise(page_size: int, error: EtcdError) -> int:
    """Return half the page size if the request or its response was too large. Otherwise raise the error."""
    is_too_large = isinstance(error, ResponseTooLongError) or any(message in str(error) for message in _TOO_LARGE)
    if page_size == 1 or not is_too_large:
        raise error
    return page_size // 2


def _value(kv: Mapping[str, str]) -> Value:
    return Value(b64decode(kv.get("value", "")), int(kv["mod_revision"]), int(kv.get("lease", 0)))


def _value_bytes(kv: Mapping[str, str]) -> int:
    """Estimate the size of a value from the length of its base64 encoding."""
    return len(kv.get("value", "")) * 3 // 4


def _base64(raw: bytes) -> str:
    return b64encode(raw).decode()


def _key(key: bytes) -> dict[str, object]:
    return {"key": _base64(key)}


def _range(prefix: bytes) -> dict[str, object]:
    key, end = prefix_range(prefix)
    return {"key": _base64(key), "range_end": _base64(end)}

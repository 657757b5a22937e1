"""etcd's keys, at any revision of the kept history."""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import closing
from datetime import timedelta
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from ..api.key_names import KeyPattern
from ..core.errors import EtcdError
from ..core.users import prefix_range
from ..etcd.watch import watch
from .history import Change, Event, Kind, Listing, Value

if TYPE_CHECKING:
    from ..etcd.client import EtcdClient

MAX_KEYS = 500_000
"""More do not fit into the function's memory."""
_PAGE = 10_000
_FIRST_LISTING_PAGE = 100
_LISTING_PAGE_BYTES = 32 * 10**6
"""Before 3.7, etcd loads the values of a page even if only its keys are requested."""
_EVENT_BYTES = 100
"""About what an event needs beside its key and its value."""
_MAX_READS = 128
"""etcd's limit for a transaction (``--max-txn-ops``)."""
_VALUES = 24
"""So many fit into an answer with etcd's default limit of 1.5 MiB for a value."""
_TOO_LARGE = ("request is too large", "too many operations", "larger than max")
"""etcd's limits can be changed by flags, so a request that exceeds one is halved."""
_PAGE_BYTES = 8 * 1024 * 1024
_PATIENCE = timedelta(minutes=1)
_LONG = timedelta(minutes=13)
PROBE = b"etcd-aws-cluster-probe"
_NO_SPACE = "etcdserver: mvcc: database space exceeded"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
"""What etcd says if its history no longer has a revision."""


class Watched(NamedTuple):
    """The matching events of a watch, and the size of all events that the member had to load for it."""

    events: Sequence[Event]
    total_bytes: int
    mean_bytes: float


class Keys:
    """The keys of a cluster, as one member knows them.

    Attributes:
        database_bytes: The used part of the member's database; 0 if it is unknown.
    """

    def __init__(self, etcd: EtcdClient, endpoint: str, database_bytes: int = 0) -> None:
        self._etcd = etcd
        self._endpoint = endpoint
        self.database_bytes = database_bytes

    @cached_property
    def mean_write_bytes(self) -> float:
        """The mean size of the writes since the member's start."""
        metrics = self._etcd.read_metrics(self._endpoint)
        return metrics.written_bytes / max(1, metrics.writes)

    def revision(self) -> int:
        """Return the present revision."""
        return int(self._call("/kv/range", _key(PROBE))["header"]["revision"])

    def oldest(self) -> int:
        """Return the first revision that can still be read."""
        try:
            self._call("/kv/range", {**_key(PROBE), "revision": "1"})
        except EtcdError as error:
            if error.message != COMPACTED:
                raise
        else:
            return 1
        # Only a watch says where the history begins.
        for told in self._watch({**_key(PROBE), "start_revision": "1"}):
            if "compact_revision" in told:
                return int(told["compact_revision"])
        raise EtcdError(f"{self._endpoint} does not say where its history begins")

    def list(self, pattern: KeyPattern, revision: int) -> Listing:
        """Return the keys that match a pattern.

        Raises:
            EtcdError: There are too many, or etcd no longer has this revision.
        """
        found: dict[bytes, int] = {}
        key_range = _key(pattern.start) if pattern.is_exact else _range(pattern.start)
        for page in self._pages(key_range, revision, _FIRST_LISTING_PAGE, keys_only=True):
            found |= {b64decode(kv["key"]): int(kv["mod_revision"]) for kv in page}
            if len(found) > MAX_KEYS:
                raise EtcdError(f"there are more than {MAX_KEYS} such keys. Choose a longer prefix")
        if pattern.digest:
            return {key: modified for key, modified in found.items() if pattern.matches(key)}
        return found

    def sizes(self, revision: int) -> Iterator[tuple[bytes, int]]:
        """Yield all keys, each with the bytes that it and its value need."""
        for page in self._pages(_range(b""), revision, _VALUES):
            for kv in page:
                key = b64decode(kv["key"])
                yield key, len(key) + len(kv.get("value", "")) * 3 // 4

    def accepts_writes(self) -> bool:
        """Whether etcd accepts a write. It checks the quota before the condition, which is never true."""
        never = {**_key(PROBE), "target": "VERSION", "result": "LESS", "version": "0"}
        try:
            self._call("/kv/txn", {"compare": [never], "success": [{"request_put": _key(PROBE)}]})
        except EtcdError as error:
            if error.message != _NO_SPACE:
                raise
            return False
        return True

    def events(self, patterns: Sequence[KeyPattern], start: int, end: int) -> Watched:
        """Return what has happened after ``start``, up to ``end``, which is a later revision that exists.

        The member sends all events without fragments, so the caller must limit their size.
        """
        events, count, size = list[Event](), 0, 0
        request = {**_range(b""), "start_revision": str(start + 1), "fragment": False}
        for raw_event in _until(self._watch(request), end):
            event = event_of(raw_event)
            if any(pattern.matches(event.key) for pattern in patterns):
                events.append(event)
            count += 1
            size += _EVENT_BYTES + len(event.key) + len(raw_event["kv"].get("value", "")) * 3 // 4
        return Watched(events, size, size / max(1, count))

    def values(self, keys: Sequence[bytes], revision: int) -> Iterator[Value]:
        """Yield what each of these keys had at a revision."""
        start, count = 0, _VALUES
        while asked := keys[start : start + count]:
            reads = [{"request_range": {**_key(key), "revision": str(revision)}} for key in asked]
            try:
                answers = self._call("/kv/txn", {"success": reads})["responses"]
            except EtcdError as error:
                count = _fewer(len(asked), error)
                continue
            values = [_value(answer["response_range"].get("kvs")) for answer in answers]
            yield from values
            start += count
            count = _count(count, max(len(each.value) for each in values), _MAX_READS)

    def write_back(self, changes: Sequence[Change]) -> tuple[Sequence[bytes], Sequence[bytes]]:
        """Write the earlier values.

        Returns:
            The keys that somebody has changed meanwhile, and those that are too large for etcd. Both keep what they
            have.
        """
        steps = [
            {
                "request_txn": {
                    "compare": [{**_key(each.key), "target": "MOD", "mod_revision": str(each.now.modified)}],
                    "success": [{"request_put": {**_key(each.key), "value": _text(each.then.value)}}],
                }
            }
            for each in changes
        ]
        try:
            answers = self._call("/kv/txn", {"success": steps})["responses"]
        except EtcdError as error:
            if not any(each in error.message for each in _TOO_LARGE):
                raise
            if len(changes) == 1:
                return (), [changes[0].key]
            first, second = (
                self.write_back(half) for half in (changes[: len(changes) // 2], changes[len(changes) // 2 :])
            )
            return [*first[0], *second[0]], [*first[1], *second[1]]
        refused = [not answer["response_txn"].get("succeeded") for answer in answers]
        return [each.key for each, is_refused in zip(changes, refused, strict=True) if is_refused], ()

    def compact(self, revision: int) -> None:
        """Drop the history before a revision, and wait until this member has done so. It is no error to do it again."""
        try:
            self._call("/kv/compaction", {"revision": str(revision), "physical": True}, _LONG)
        except EtcdError as error:
            if error.message != COMPACTED:
                raise

    def defragment(self) -> None:
        """Defragment this member's database, and wait until that is done."""
        self._call("/maintenance/defragment", {}, _LONG)

    def _pages(
        self, keys: Mapping[str, object], revision: int, limit: int, *, keys_only: bool = False
    ) -> Iterator[Sequence[Mapping[str, Any]]]:
        """Yield a range of keys, so many at a time that an answer is neither too long nor too short."""
        body = {**keys, "revision": str(revision), "keys_only": keys_only}
        is_first_page = True
        while True:
            try:
                answer = self._call("/kv/range", {**body, "limit": str(limit)})
            except EtcdError as error:
                limit = _fewer(limit, error)
                continue
            if not (page := answer.get("kvs")):
                return
            yield page
            if not answer.get("more"):
                return
            body["key"] = _text(b64decode(page[-1]["key"]) + b"\0")
            if not keys_only:
                limit = _count(limit, max(len(kv.get("value", "")) for kv in page), _PAGE)
            elif is_first_page:  # the keys of the range may fill the whole database
                fitting = int(answer["count"]) * _LISTING_PAGE_BYTES // max(1, self.database_bytes)
                limit = max(limit, min(_PAGE, fitting))
            is_first_page = False

    def _watch(self, request: Mapping[str, object]) -> Generator[Mapping[str, Any]]:
        return watch(self._etcd, self._endpoint, request)

    def _call(self, path: str, body: Mapping[str, object], read_timeout: timedelta = _PATIENCE) -> Any:  # noqa: ANN401
        return self._etcd.call(self._endpoint, path, body, read_timeout)


def _until(responses: Generator[Mapping[str, Any]], end: int) -> Iterator[Mapping[str, Any]]:
    """Yield the events of a watch on all keys up to a revision."""
    revision = 0
    with closing(responses):
        for response in responses:
            if compacted := response.get("compact_revision"):
                raise EtcdError(f"etcd has dropped its history before revision {compacted}", COMPACTED)
            if response.get("canceled"):
                raise EtcdError(f"etcd has ended the watch: {response}")

            for event in response.get("events", ()):
                revision = int(event["kv"]["mod_revision"])
                if revision > end:
                    return
                yield event

            # Each revision has an event, and only a fragment ends in the middle of a revision.
            if revision == end and not response.get("fragment"):
                return


def event_of(event: Mapping[str, Any]) -> Event:
    """Read an event of the JSON gateway."""
    kv = event["kv"]
    put = Kind.CREATED if kv.get("create_revision") == kv["mod_revision"] else Kind.OVERWRITTEN
    return Event(int(kv["mod_revision"]), b64decode(kv["key"]), Kind.DELETED if event.get("type") == "DELETE" else put)


def _count(last: int, longest: int, most: int) -> int:
    """Return how many values to ask for, after so many of which the longest had that many bytes."""
    return max(1, min(most, 2 * last, _PAGE_BYTES // (longest + 1)))


def _fewer(count: int, error: EtcdError) -> int:
    """Return how many values to ask for after a request has failed. Raise the error if fewer would not help."""
    is_too_large = any(each in str(error) for each in (*_TOO_LARGE, "is too long"))
    if count == 1 or not is_too_large:
        raise error
    return count // 2


def _value(found: Sequence[Mapping[str, str]] | None) -> Value:
    if not found:
        return Value()
    (kv,) = found
    return Value(b64decode(kv.get("value", "")), int(kv["mod_revision"]), int(kv.get("lease", 0)))


def _text(raw: bytes) -> str:
    return b64encode(raw).decode()


def _key(key: bytes) -> dict[str, object]:
    return {"key": _text(key)}


def _range(prefix: bytes) -> dict[str, object]:
    key, end = prefix_range(prefix)
    return {"key": _text(key), "range_end": _text(end)}

"""Reads the keys to restore from a snapshot."""

import os
import tempfile
import weakref
from collections.abc import Sequence
from typing import NamedTuple

from ..api.key_names import KeyPattern
from ..core.errors import EtcdError
from ..history.events import Listing, Value
from ..history.keys import MAX_KEYS
from ..snapshot.mvcc import Database


class _ValueLocation(NamedTuple):
    """Where a value is in the temporary file, with its key's revision and lease."""

    start: int
    size: int
    mod_revision: int
    lease: int


class SnapshotKeys:
    """The matching keys of a snapshot. Their values are kept in a file, because they may not fit into memory."""

    def __init__(self, database: Database, patterns: Sequence[KeyPattern]) -> None:
        """Replay the snapshot's history, and keep the last value of each matching key in a temporary file."""
        self._file = tempfile.TemporaryFile()  # noqa: SIM115 - it outlives the call
        weakref.finalize(self, self._file.close)
        self._locations: dict[bytes, _ValueLocation] = {}

        def is_wanted(key: bytes) -> bool:
            return any(pattern.matches(key) for pattern in patterns)

        for key, value, revision, lease in database.versions(is_wanted):
            if value is None:  # a deletion
                self._locations.pop(key, None)
            else:
                start = self._file.tell()
                size = self._file.write(value)
                self._locations[key] = _ValueLocation(start, size, revision, lease)
            if len(self._locations) > MAX_KEYS:
                raise EtcdError(f"more than {MAX_KEYS} keys match. Choose a longer prefix")
        self._file.flush()

    def list(self, pattern: KeyPattern) -> Listing:
        """Return the keys that match a pattern, each with the revision of its last write."""
        return {key: location.mod_revision for key, location in self._locations.items() if pattern.matches(key)}

    def value(self, key: bytes) -> Value:
        """Read a listed key's value from the temporary file."""
        start, size, mod_revision, lease = self._locations[key]
        return Value(os.pread(self._file.fileno(), size, start), mod_revision, lease)

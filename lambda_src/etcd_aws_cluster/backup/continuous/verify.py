"""Verifies that each new full snapshot equals the one before it plus the changes between them, key by key."""

import hashlib
import itertools
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from ...api.snapshots import identity_of
from ...buckets.chain import Segment, chain_of, end_of
from ...buckets.changes import VERIFICATION, persists
from ...buckets.metadata import SnapshotInfo
from ...buckets.snapshots import as_time
from ...core.errors import SnapshotError
from ...runtime.telemetry import logger
from ...snapshot.mvcc import Database, State, apply, entries, revision_of

if TYPE_CHECKING:
    from ...buckets.changes import ChangeBucket
    from ...buckets.snapshots import SnapshotBucket

_RECENT_S = 6 * 3600
"""An older snapshot is no longer verified."""
_ALARM_S = 3600
"""How long a failure counts for the alarm, unless its difference persists."""
_REMEMBER_FAILURES_S = 7 * 24 * 3600
"""Failures are remembered for as long as changes are kept."""
_MAX_FAILURES = 100
_MAX_ENTRIES = 20
_MAX_DONE_VERSIONS = 400


class VerificationError(Exception):
    """A snapshot does not equal the previous snapshot plus the changes between them.

    Attributes:
        objects: The names of the snapshots and segments that may be corrupt.
        entries: A sample of the keys that differ. It maps a key's hash to its fingerprint in the newer snapshot, or to
            an empty string if that snapshot lacks the key.
    """

    def __init__(self, reason: str, *objects: str, entries: Mapping[str, str] | None = None) -> None:
        """``objects`` names the S3 objects that may be corrupt, and ``entries`` is a sample of the keys that differ."""
        super().__init__(reason)
        self.objects = objects
        self.entries = entries


class ChangesNotStoredError(Exception):
    """The last changes before a snapshot are not stored yet."""


class _LoadedSnapshot(NamedTuple):
    base: SnapshotInfo
    revision: int
    state: State


def verify(backups: SnapshotBucket, changes: ChangeBucket) -> Mapping[str, int]:
    """Verify that each new snapshot equals the previous snapshot plus the changes that were stored between them.

    The runs share a state in S3:

    - ``done``: the versions of the snapshots that were handled, or their names if the version is ``null``.
    - ``doubts``: the failures. A failure *persists* while newer snapshots still have the differences that it found.
    - ``proven_until``: the time of the newest snapshot that passed.

    Returns:
        How many snapshots passed (``proven``), and how many failures are recent or persist (``doubts``).
    """
    state = changes.read_state(VERIFICATION)
    now = time.time()
    done_versions = state.get("done", [])[-_MAX_DONE_VERSIONS:]
    forget_before = as_time(now - _REMEMBER_FAILURES_S)
    failures = [failure for failure in state.get("doubts", ()) if failure["found_at"] > forget_before]
    # The loop modifies both lists in place, which updates the state.
    state["done"] = done_versions
    state["doubts"] = failures

    verifier = _Verifier(backups, changes)
    passed_count = 0
    oldest_first = reversed(_unverified_snapshots(backups, done_versions, now))
    for old, new in itertools.pairwise(oldest_first):
        try:
            is_verified = verifier.compare(old, new)  # False if they cannot be compared; a difference raises
            _close_resolved_failures(failures, new, verifier)
        except ChangesNotStoredError:  # the changes up to this snapshot are not stored yet
            continue
        except VerificationError as error:
            failures.append(_report_failure(error, new, now))
            del failures[:-_MAX_FAILURES]
        else:
            if is_verified and not any(map(persists, failures)):
                passed_count += 1
                state["proven_until"] = new.snapshot["time"]

        done_versions.append(identity_of(new.snapshot))
        changes.write_state(VERIFICATION, state)  # the function may time out during the next comparison

    alarming = [failure for failure in failures if persists(failure) or failure["found_at"] > as_time(now - _ALARM_S)]
    return {"proven": passed_count, "doubts": len(alarming)}


def _close_resolved_failures(failures: Sequence[dict[str, Any]], new: SnapshotInfo, verifier: _Verifier) -> None:
    """Mark each earlier failure as ended (``until``) if the new snapshot has none of the differences that it found."""
    for failure in filter(persists, failures):
        is_earlier = failure["since"] < new.snapshot["time"]
        if is_earlier and not verifier.has_any_difference(new, failure["entries"]):
            failure["until"] = new.snapshot["time"]


def _report_failure(error: VerificationError, new: SnapshotInfo, now: float) -> dict[str, Any]:
    """Log a failed verification, and return it as a JSON document for later runs."""
    failure: dict[str, Any] = {"found_at": as_time(now), "reason": str(error), "objects": error.objects}
    logger.error("verification failed", extra=failure)
    if error.entries:
        # ``entries`` is a sample of the keys that differ. Later runs look for them in the snapshots after ``since``.
        return {**failure, "entries": error.entries, "since": new.snapshot["time"]}
    return failure


def failed_objects_among(changes: ChangeBucket, base: SnapshotInfo, chain: Sequence[Segment]) -> Sequence[str]:
    """Return the names of those S3 objects of a restore point that failed verification.

    Args:
        base: The snapshot. It also counts as failed if it still has a difference that was found in an earlier snapshot.
        chain: The objects with the changes after the snapshot.
    """
    failures = changes.read_state(VERIFICATION).get("doubts", ())  # the stored name of the failed verifications
    failed_names = {name for failure in failures for name in failure["objects"]}
    if any(_affects(failure, base.snapshot["time"]) for failure in failures):
        failed_names.add(base.name)

    names = [base.name, *(segment.key for segment in chain)]
    return [name for name in names if name in failed_names]


def _affects(failure: Mapping[str, Any], snapshot_time: str) -> bool:
    """Whether a snapshot from this time has the differing keys that a failed verification found.

    A failure has ``since`` only if it found such keys, and gets ``until`` when a later snapshot no longer has them.
    """
    if "since" not in failure or snapshot_time < failure["since"]:
        return False
    return persists(failure) or snapshot_time < failure["until"]


def _unverified_snapshots(backups: SnapshotBucket, done_versions: Sequence[str], now: float) -> Sequence[SnapshotInfo]:
    """Return the recent snapshots that are not verified yet, the newest first.

    The list ends with one more snapshot, which the oldest of them is compared with.
    """
    snapshots = []
    for info in backups.own():
        snapshots.append(info)
        if identity_of(info.snapshot) in done_versions or info.taken_at <= now - _RECENT_S:
            break
    return snapshots


def _hashed(key: bytes) -> str:
    """Hash an etcd key. The status function can read verification results, and must not learn the names of keys."""
    return hashlib.sha256(key).hexdigest()[:16]


class _Verifier:
    """Compares snapshots, the oldest first. It downloads each snapshot once, and keeps only one on disk at a time."""

    def __init__(self, backups: SnapshotBucket, changes: ChangeBucket) -> None:
        self._backups = backups
        self._changes = changes
        self._segments: dict[str, Sequence[Segment]] = {}  # the listed S3 objects with changes, by cluster ID
        self._cached: _LoadedSnapshot | None = None  # the last snapshot loaded, which the next comparison needs again

    def compare(self, old: SnapshotInfo, new: SnapshotInfo) -> bool:
        """Verify that the snapshot ``new`` equals ``old`` plus the changes that were stored between them.

        Returns:
            True if it does. False if it cannot be verified, as with different clusters or a known gap in the changes.

        Raises:
            VerificationError: It does not, or a snapshot or some changes are corrupt or missing.
            ChangesNotStoredError: The changes are not all stored yet.
        """
        if not old.cluster or old.cluster != new.cluster:
            return False
        # ``new.revision`` is only a lower bound, but finding a gap before it saves downloading both snapshots.
        if self._segments_between(old, new.revision) is None:
            return False

        before = self._read(old)
        after = self._read(new)
        self._cached = after  # it is the old snapshot of the next comparison
        chain = self._segments_between(old, after.revision)
        if chain is None or after.revision < before.revision:  # simultaneous snapshots can be listed in any order
            return False

        segment_keys = [segment.key for segment in chain]
        try:
            events = self._changes.events(chain, ttls={})
            expected = apply(before.state, entries(events, before.revision, after.revision))
        except SnapshotError as error:
            raise VerificationError(str(error), *segment_keys) from error
        if expected == after.state:
            return True

        differences = expected.items() ^ after.state.items()
        keys = {key for key, _ in differences}
        last_revision = max(revision_of(fingerprint) for _, fingerprint in differences)
        reason = (
            "the snapshot does not equal the previous snapshot plus the stored changes. "
            f"Keys that differ: {len(keys)}. The newest of these keys was written in revision {last_revision}"
        )
        sample = {_hashed(key): after.state.get(key, b"").hex() for key in sorted(keys)[:_MAX_ENTRIES]}
        raise VerificationError(reason, old.name, *segment_keys, new.name, entries=sample)

    def has_any_difference(self, info: SnapshotInfo, entries: Mapping[str, str]) -> bool:
        """Whether any key that failed an earlier verification is still unchanged in this snapshot.

        Args:
            entries: The fingerprint that each such key had then, by the key's hash. Empty for a key that was missing.
        """
        self._cached = self._read(info)  # keep it for the next comparison
        current_entries = {}
        for key, fingerprint in self._cached.state.items():
            key_hash = _hashed(key)
            if key_hash in entries:
                current_entries[key_hash] = fingerprint.hex()
        return any(current_entries.get(key_hash, "") == entry for key_hash, entry in entries.items())

    def _segments_between(self, old: SnapshotInfo, revision: int) -> Sequence[Segment] | None:
        """Return the segments (the S3 objects with changes) that lead from a snapshot to a revision.

        Return None if there is a known gap: the backup was unable to store some changes, and started again after them.

        Raises:
            ChangesNotStoredError: The segments that reach the revision are not stored yet.
            VerificationError: A segment is missing, and no known gap explains it.
        """
        if old.cluster not in self._segments:
            self._segments[old.cluster] = self._changes.segments(old.cluster, old.taken_at)
        segments = self._segments[old.cluster]

        chain = chain_of(old, segments)  # the segments that continue the snapshot without a gap
        chain_end = end_of(old, chain)
        if chain_end >= revision:
            return [segment for segment in chain if segment.after < revision]

        later_segments = [segment for segment in segments if segment.until > chain_end]
        next_segment = min(later_segments, default=None)  # the oldest
        if next_segment is None:
            raise ChangesNotStoredError
        # After a known gap, the backup stores an empty segment (``is_start``), at which ``chain_of`` stops. That is
        # also the only reason why ``chain_of`` would omit a segment that begins at or before the chain's end.
        is_beyond_known_gap = next_segment.is_start or next_segment.after <= chain_end
        if is_beyond_known_gap:
            return None
        raise VerificationError(f"the changes from revision {chain_end + 1} to {next_segment.after} are missing")

    def _read(self, base: SnapshotInfo) -> _LoadedSnapshot:
        """Load a snapshot's keys from the cache or from S3. The cache is emptied, as the caller may modify the keys."""
        cached = self._cached
        self._cached = None
        if cached and cached.base == base:
            return cached
        try:
            with self._backups.open(base.snapshot) as file:
                database = Database(file)
                return _LoadedSnapshot(base, database.revision, database.state())
        except SnapshotError as error:
            raise VerificationError(f"{base.name}: {error}", base.name) from error

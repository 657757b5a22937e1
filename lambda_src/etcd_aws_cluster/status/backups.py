"""The backup section of ``etcd-aws status``. The status function may list the backups, but not read them."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import TYPE_CHECKING

from ..api.payloads import BackupReport, ContinuousBackupReport, FailedVerification, Snapshot
from ..api.snapshots import IMPORTED, REPLACED, seconds_of
from ..buckets.changes import VERIFICATION, ChangeBucket, persists
from ..buckets.snapshots import as_time, list_snapshots
from ..core.errors import AwsError

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client

    from ..aws.parameter_store import SsmRecordStore
    from ..core.record import ClusterRecord
    from ..runtime.settings import FunctionSettings


def oldest_and_newest(
    s3: S3Client, store: SsmRecordStore, record: ClusterRecord | None, settings: FunctionSettings
) -> tuple[Snapshot | None, Snapshot | None]:
    """Return the cluster's oldest and newest snapshot. In a bucket that may be shared, the oldest is unknown.

    The status function has no permission to read the metadata that shows which cluster a snapshot belongs to. So it
    chooses the newer of two snapshots that are known to be this cluster's: the one that the backup function reported
    last, and the one that the record names to restore.
    """
    reported = store.last_backup()  # read before the listing, so that the listing includes this snapshot
    # The listing has the newest first. REPLACED is the key of the data that a restore has replaced.
    snapshots = [snapshot for snapshot in list_snapshots(s3, settings.backup_bucket) if snapshot["key"] != REPLACED]

    own_versions = set()
    if reported:
        own_versions.add(reported["version"])
    if record and record.next_snapshot:
        own_versions.add(record.next_snapshot.version)
    newest = next((snapshot for snapshot in snapshots if snapshot["version"] in own_versions), None)

    # An imported snapshot never counts as the oldest: a restore to a time does not use it, and it may be unverified.
    without_imports = [snapshot for snapshot in snapshots if snapshot["key"] != IMPORTED]
    if not without_imports or not settings.has_own_bucket:
        return None, newest

    if newest is None and reported is None:
        newest = without_imports[0]  # right after an upgrade from 0.3.0 or earlier, no snapshot is reported yet
    return without_imports[-1], newest


def last_backup(
    find: Callable[[], tuple[Snapshot | None, Snapshot | None]], unchanged: tuple[float, float] = (0, 0)
) -> BackupReport:
    """Report the time and size of the newest snapshot. Both are None if there is no snapshot, or if ``find`` fails.

    The report also has the time of the oldest snapshot, and until when the newest one was known to be current.

    Args:
        find: Returns the oldest and the newest snapshot.
        unchanged: The start and the end of a period without changes. A snapshot from that period was still current at
            the end of the period.
    """
    try:
        oldest, newest = find()
    except AwsError as error:
        return _no_backup(error=str(error))
    if newest is None:
        return _no_backup()

    since, until = unchanged
    unchanged_until = as_time(until) if since <= seconds_of(newest) <= until else None
    return {
        "time": newest["time"],
        "bytes": newest["bytes"],
        "unchanged_until": unchanged_until,
        "oldest": oldest["time"] if oldest else None,
        "error": "",
    }


def _no_backup(error: str = "") -> BackupReport:
    return {"time": None, "bytes": None, "unchanged_until": None, "oldest": None, "error": error}


def report_changes(changes: ChangeBucket, record: ClusterRecord | None) -> ContinuousBackupReport:
    """Report when the continuous backup last stored changes, and the results of its verification.

    In the report, ``proven_until`` is how far the changes are verified, and ``doubts`` are the failed verifications.
    """
    try:
        # A segment is one file of stored changes. Listing from the time ``math.inf`` returns only the newest one.
        segments = changes.segments(f"{record.cluster_id or 0:x}", math.inf) if record else ()
        verification = changes.read_state(VERIFICATION)
    except AwsError as error:
        return {"stored_at": None, "proven_until": None, "doubts": [], "error": str(error)}

    stored_at = None
    newest_segment = segments[0] if segments else None
    # A start segment is empty: it only marks a new beginning after changes could not be stored.
    if newest_segment is not None and not newest_segment.is_start:
        stored_at = as_time(newest_segment.read_ms / 1000)

    failures = [
        FailedVerification(
            found_at=failure["found_at"],
            reason=failure["reason"],
            objects=failure["objects"],
            persists=persists(failure),
        )
        for failure in verification.get("doubts", ())
    ]
    return {"stored_at": stored_at, "proven_until": verification.get("proven_until"), "doubts": failures, "error": ""}

"""What ``etcd-aws status`` shows of the backups. The status function can list them, but not read them."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import TYPE_CHECKING

from ..api.payloads import BackupReport, ContinuousBackupReport, Snapshot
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

    The newest is the one that the backup function has noted, or that the record names.
    """
    noted = store.last_backup()  # before the list, which then has it
    listed = [each for each in list_snapshots(s3, settings.backup_bucket) if each["key"] != REPLACED]
    versions = {noted and noted["version"], record and record.restore and record.restore.version}
    newest = next((each for each in listed if each["version"] in versions), None)
    # A restore to a time never chooses an import, and commands up to 0.4.0 store imports before they are verified.
    own = [each for each in listed if each["key"] != IMPORTED]
    if not own or not settings.has_own_bucket:
        return None, newest
    # Right after an upgrade from 0.3.0 or earlier, nothing is noted yet.
    return own[-1], newest or (own[0] if noted is None else None)


def last_backup(
    find: Callable[[], tuple[Snapshot | None, Snapshot | None]], unchanged: tuple[float, float] = (0, 0)
) -> BackupReport:
    """Return time and size of the newest snapshot: None if there is none, or if an error says why it is unknown.

    Args:
        find: Returns the oldest and the newest snapshot.
        unchanged: Between these times nothing has changed, so a snapshot of then is as good as one of the end.
    """
    try:
        (first, last), error = find(), ""
    except AwsError as problem:
        first, last, error = None, None, str(problem)
    if last is None:
        return {"time": None, "bytes": None, "unchanged_until": None, "oldest": None, "error": error}
    since, until = unchanged
    return {
        "time": last["time"],
        "bytes": last["bytes"],
        "unchanged_until": as_time(until) if since <= seconds_of(last) <= until else None,
        "oldest": first["time"] if first else None,
        "error": "",
    }


def report_changes(changes: ChangeBucket, record: ClusterRecord | None) -> ContinuousBackupReport:
    """Return when changes were last stored, and what their verification has found."""
    try:
        segments = changes.segments(f"{record.cluster_id or 0:x}", math.inf) if record else ()
        verification = changes.read_state(VERIFICATION)
    except AwsError as error:
        return {"stored_at": None, "proven_until": None, "doubts": [], "error": str(error)}
    return {
        "stored_at": as_time(segments[0].read_ms / 1000) if segments and not segments[0].is_start else None,
        "proven_until": verification.get("proven_until"),
        "doubts": [
            {
                "found_at": each["found_at"],
                "reason": each["reason"],
                "objects": each["objects"],
                "persists": persists(each),
            }
            for each in verification.get("doubts", ())
        ],
        "error": "",
    }

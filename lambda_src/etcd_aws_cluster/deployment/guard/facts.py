"""Reads what the checks need to know from etcd and AWS."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from botocore.exceptions import BotoCoreError, ClientError

from ...api.restore import Phase
from ...aws.parameter_store import SsmRecordStore
from ...core.errors import ClusterError, EtcdError
from ...core.etcd_alarms import is_corruption
from ...core.model import MemberStatus
from ...core.ports import Clock, EtcdApi
from ...core.record import Stored
from ...core.stage import has_cluster
from ...core.users import Users
from ...etcd.client import EtcdClient
from ...etcd.users import UserApi
from ...runtime.members import best_member, read_members, retry_while, voter_endpoints
from ...runtime.settings import FunctionSettings


def read_etcd_users(etcd: EtcdClient, voters: Sequence[MemberStatus]) -> Users | None:
    """Return etcd's users and roles, or None if they cannot be read."""
    with suppress(EtcdError):
        return UserApi(etcd, best_member(voters).endpoint).read()
    return None


def read_voters(etcd: EtcdApi, stored: Stored, settings: FunctionSettings) -> Sequence[MemberStatus]:
    """Return the status of each recorded voter. There are none unless the record shows an existing cluster."""
    record = stored.record
    if not has_cluster(record):
        return ()
    return read_members(etcd, voter_endpoints(record, settings.policy))


def has_stuck_restore(stored: Stored) -> bool:
    """Whether a restore has ended the old cluster, and has taken too long to form the new one."""
    progress = stored.record.restore_progress if stored.record else None
    return progress is not None and progress.phase is Phase.REPLACING and progress.is_overdue(time.time())


def saved_snapshot_bytes(store: SsmRecordStore, stored: Stored) -> int:
    """Return the size of the snapshot from which the next cluster starts, or 0 if there is none or it is unknown."""
    restore = stored.record.next_snapshot if stored.record else None
    last_backup = store.last_backup()
    if not restore or not last_backup:
        return 0

    is_same_snapshot = last_backup["version"] == restore.version  # these are S3 version IDs
    if not is_same_snapshot:
        return 0  # only the last backup's size is stored

    will_start_empty = time.time() < stored.discard_until
    return 0 if will_start_empty else last_backup["bytes"]


def persistent_signer_error(get_certificate: Callable[[], object]) -> str | None:
    """Request a certificate up to three times. Return the last error, or None if a request succeeds.

    Raises:
        AwsError: The last request did not reach the signer. Deploying a new signer would not fix that.
    """
    last_error = ClusterError()
    for wait_s in (0, 5, 5):  # ClientTls calls the signer again only after 5 s
        time.sleep(wait_s)
        try:
            get_certificate()
        except ClusterError as error:
            last_error = error
        else:
            return None

    has_invocation_failed = isinstance(last_error.__cause__, BotoCoreError | ClientError)
    if has_invocation_failed:
        raise last_error
    return str(last_error)


class DataDiffersError(EtcdError):
    """etcd reports that the data of its members differ."""


def check_member(etcd: EtcdApi, endpoint: str, clock: Clock | None = None) -> None:
    """Check that a member is healthy.

    If it confirms no quorum, retry for some seconds: it may be slow for a moment, or there may be an election.

    Raises:
        DataDiffersError: etcd has a corruption alarm, so new members could copy the wrong data.
        EtcdError: The member still confirms no quorum.
    """
    status = retry_while(lambda status: not status.is_linearizable, lambda: etcd.read(endpoint), clock)
    for alarm in status.alarms or ():
        if is_corruption(alarm):
            raise DataDiffersError(f"etcd has the alarm {alarm.kind}")
    if not status.is_linearizable:
        raise EtcdError(status.error or f"{endpoint}: it has not confirmed a quorum")

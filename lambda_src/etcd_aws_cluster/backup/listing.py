"""Lists a bucket's snapshots with their origins. S3 has the origin only in each object's metadata."""

from __future__ import annotations

import itertools
import time
from collections import defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from ..api.payloads import ListedSnapshot, Snapshot
from ..api.snapshots import HOURLY, hour_of, one_per_hour
from ..buckets.snapshots import ALL_LISTED_S, SnapshotBucket, as_time
from ..core.errors import ClusterError

_MAX_PARALLEL_READS = 10  # boto3's connection pool
_READ_TIMEOUT_S = 60
"""A bucket without lifecycle rules may hold years of snapshots. The origins of the oldest ones then stay unknown."""


def list_with_origins(backups: SnapshotBucket) -> Sequence[ListedSnapshot]:
    """Return the snapshots, the newest first, each with its *origin*: a description of where it comes from.

    The origin is empty for the cluster's own snapshots, and None if it was not read. The key HOURLY can get a snapshot
    every minute, so of its old snapshots, only one per hour and origin is listed.
    """
    snapshots = backups.list()

    # Reading an origin costs a request. To save requests, group the snapshots under the key HOURLY by hour, and stop
    # reading a group at the first snapshot that is this cluster's own. Every other snapshot forms its own group.
    groups: dict[tuple[str, str], list[Snapshot]] = defaultdict(list)
    for snapshot in snapshots:
        group_id = hour_of(snapshot) if snapshot["key"] == HOURLY else snapshot["version"]
        groups[snapshot["key"], group_id].append(snapshot)

    read_origins = partial(_origins_up_to_own, backups, time.monotonic() + _READ_TIMEOUT_S)
    with ThreadPoolExecutor(_MAX_PARALLEL_READS) as pool:
        origins_of_groups = pool.map(read_origins, groups.values())
        origins = dict(itertools.chain.from_iterable(origins_of_groups))
    listed = [ListedSnapshot(**snapshot, origin=origins.get(_identity(snapshot))) for snapshot in snapshots]

    cutoff = as_time(time.time() - ALL_LISTED_S)
    recent = [snapshot for snapshot in listed if snapshot["time"] > cutoff]
    old = [snapshot for snapshot in listed if snapshot["time"] <= cutoff]
    return recent + one_per_hour(old)


def _origins_up_to_own(
    backups: SnapshotBucket, deadline: float, snapshots: Sequence[Snapshot]
) -> list[tuple[tuple[str, str], str]]:
    """Read where each snapshot comes from, and return (identity, origin) pairs. An empty origin means this cluster.

    Stop after the first of this cluster's own snapshots, or at the deadline. Each origin costs a request, and there can
    be thousands of snapshots.
    """
    origins = []
    for snapshot in snapshots:
        if time.monotonic() > deadline:
            break
        try:
            origin = backups.owner.origin_of(backups.info(snapshot))
        except ClusterError:  # the snapshot has just expired, or the function has no permission to read it
            continue
        origins.append((_identity(snapshot), origin))
        if not origin:  # the cluster's own snapshot
            break
    return origins


def _identity(snapshot: Snapshot) -> tuple[str, str]:
    """Identify a snapshot. The version is not enough: it is "null" for all objects that predate versioning."""
    return snapshot["key"], snapshot["version"]

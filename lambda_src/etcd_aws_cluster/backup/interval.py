"""Decides when a snapshot is due if no interval is set: as often as is cheap, and only if something has changed."""

import math
from collections.abc import Mapping

from ..api.snapshots import DAILY, HOURLY
from ..buckets.metadata import SnapshotInfo
from ..buckets.snapshots import HOUR_S, is_daily_due

_JITTER_S = 30  # how late a run of the one-minute schedule can start

# Dollars per GB (10^9 bytes) in us-east-1. docs/contributing/benchmarks.md explains them.
_STORAGE_PER_GB = 0.023 * 3 / 30.4  # a version is kept for two days, and until midnight
_OTHER_ZONE_PER_GB = 0.02 * 4 / 3  # 0.01 in each direction, and etcd's gateway sends base64
_NAT_GATEWAY_PER_GB = 0.045 + 0.02  # including the transfer to the gateway's zone
_LAMBDA_PER_GB = 0.0000166667 * 60  # a minute with 1 GB of memory
# Dollars for each snapshot
_PER_REQUEST = 0.000005
_PART_BYTES = 16 * 1024**2
_PER_INVOCATION = 0.0000166667  # one second of the function's time

MONTH_MIN = 730 * 60
_MAX_MONTHLY_COST = 4.0
"""Dollars for the snapshots alone. The runs that take no snapshot cost something too."""


def price(size: int, *, is_same_zone: bool, has_nat: bool) -> float:
    """Return what a snapshot of ``size`` bytes costs in dollars.

    Args:
        is_same_zone: Whether the member is in the function's own zone.
        has_nat: Whether traffic to S3 may pass through a NAT gateway.
    """
    price_per_gb = _STORAGE_PER_GB + _LAMBDA_PER_GB
    if not is_same_zone:
        price_per_gb += _OTHER_ZONE_PER_GB
    if has_nat:
        price_per_gb += _NAT_GATEWAY_PER_GB

    request_count = 3 + size // _PART_BYTES  # to begin the upload, to complete it, and for each part
    return _PER_INVOCATION + request_count * _PER_REQUEST + size / 10**9 * price_per_gb


def interval_s(dollars: float) -> int:
    """Return the seconds between snapshots that keep the monthly cost within its limit, if each costs ``dollars``.

    The result is a whole number of minutes, and at most an hour.
    """
    minutes = math.ceil(dollars * MONTH_MIN / _MAX_MONTHLY_COST)
    return min(HOUR_S, 60 * minutes)


def newest(newest_by_kind: Mapping[str, SnapshotInfo]) -> SnapshotInfo | None:
    """Return the newest snapshot of any kind, or None if there is none."""
    return max(newest_by_kind.values(), key=lambda info: (info.taken_at, info.revision), default=None)


def is_of_earlier_cluster(info: SnapshotInfo | None, metadata: Mapping[str, str]) -> bool:
    """Whether a snapshot has a different cluster ID than the running cluster, as it does after a restore."""
    return info is not None and info.metadata.get("cluster-id") != metadata["cluster-id"]


def due_kind(
    metadata: Mapping[str, str], newest_by_kind: Mapping[str, SnapshotInfo], now: float, min_interval_s: float
) -> str | None:
    """Return the kind of snapshot that is due, or None.

    Args:
        metadata: The cluster's current metadata. If it equals a snapshot's ``content``, no key, user or role has
            changed since that snapshot.
        now: Epoch seconds.
        min_interval_s: The minimum time between a snapshot and the next hourly one.
    """
    daily = newest_by_kind.get(DAILY)
    if is_daily_due(daily, now) and (daily is None or daily.content != metadata):
        return DAILY

    previous = newest(newest_by_kind)
    if previous is None or is_of_earlier_cluster(previous, metadata):
        return HOURLY

    is_unchanged = previous.content == metadata
    # Allow for the previous run having started late. Otherwise the snapshot would be put off until the next run.
    is_too_soon = now - previous.taken_at < min_interval_s - _JITTER_S
    if is_unchanged or is_too_soon:
        return None
    return HOURLY

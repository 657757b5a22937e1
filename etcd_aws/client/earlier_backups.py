"""Finds, by a cluster's name, the buckets that its earlier stacks have left behind."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

from boto3.session import Session
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.snapshots import BUCKET_TAG, LISTED_KINDS

from ..times import to_minute
from .deployment import SHORT_TIMEOUTS

if TYPE_CHECKING:
    from .status import Status

_NEW_GROUP_AGE = timedelta(days=1)


def describe_earlier_backups(session: Session, cluster: str, *, before: str = "", restore_into: str = "") -> str:
    """Return the command that restores each bucket of this cluster name. Empty if there is none, or if that is unknown.

    Args:
        before: Leave out the buckets that have had a snapshot since this time, such as the one that is in use.
    """
    try:
        buckets = sorted(_buckets_with_newest_time(session, cluster), reverse=True)
    except (BotoCoreError, ClientError):
        return ""
    return "\n".join(
        f"An earlier {cluster} has left backups, up to {to_minute(newest)}. To replace all data with them:\n"
        f"  etcd-aws restore {restore_into or cluster} --from s3://{bucket}"
        for newest, bucket in buckets
        if not before or newest < before
    )


def describe_predecessor(session: Session, status: Status) -> str:
    """Like ``describe_earlier_backups``, but only on a running cluster's first day, until it is restored."""
    if status.group is None or status.resumed_at or not status.service.has_quorum:
        return ""
    created_at = status.group["created_at"]
    if datetime.fromisoformat(status.observed_at) - datetime.fromisoformat(created_at) > _NEW_GROUP_AGE:
        return ""
    earlier = describe_earlier_backups(session, status.cluster, before=created_at)
    return earlier and f"This cluster is new: it was created at {to_minute(created_at)}.\n{earlier}"


def _buckets_with_newest_time(session: Session, cluster: str) -> Iterator[tuple[str, str]]:
    tagging: Any = session.client("resourcegroupstaggingapi", config=SHORT_TIMEOUTS)
    s3 = session.client("s3", config=SHORT_TIMEOUTS)
    tag = {"Key": BUCKET_TAG, "Values": [cluster]}
    pages = tagging.get_paginator("get_resources").paginate(TagFilters=[tag], ResourceTypeFilters=["s3"])
    for arn in pages.search("ResourceTagMappingList[].ResourceARN"):
        bucket = arn.rpartition(":")[2]
        with suppress(s3.exceptions.NoSuchBucket):  # AWS lists a deleted bucket for a while
            objects = s3.list_objects_v2(Bucket=bucket, Delimiter="/").get("Contents", ())
            if times := [stored["LastModified"] for stored in objects if stored["Key"] in LISTED_KINDS]:
                yield max(times).astimezone(UTC).isoformat(timespec="seconds"), bucket

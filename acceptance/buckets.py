"""Reads a backup bucket's lifecycle rules and final snapshots, and empties one whose policy denies their deletion."""

from typing import Any

from botocore.exceptions import ClientError

from acceptance.waiting import wait_until_resolved
from etcd_aws_cluster.api.snapshots import FINAL, kept_days_by_kind

_POLICY_TIMEOUT_S = 120
"""A bucket's configuration is eventually consistent, so S3 may enforce a deleted policy for a while."""
_LIFECYCLE_TIMEOUT_S = 600
"""AWS says that new lifecycle rules take a few minutes to propagate."""


def wait_for_retention(s3: Any, bucket: str, retention_days: int) -> None:  # noqa: ANN401 - boto3's client
    """Wait until S3 reports the lifecycle rules that belong to a value of ``etcd:backup_retention_days``.

    Raises:
        TimeoutError: The bucket keeps having other rules.
    """
    expected_days = kept_days_by_kind(retention_days)

    def find_problem() -> str | None:
        days = _noncurrent_days_by_prefix(s3, bucket)
        return None if days == expected_days else f"the rules of {bucket} have the days {days}, not {expected_days}"

    wait_until_resolved(find_problem, _LIFECYCLE_TIMEOUT_S)


def _noncurrent_days_by_prefix(s3: Any, bucket: str) -> dict[str, int]:  # noqa: ANN401 - boto3's client
    """Return after how many days the bucket's enabled rules delete old versions."""
    try:
        rules = s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]
    except ClientError as error:
        if error.response["Error"]["Code"] != "NoSuchLifecycleConfiguration":
            raise
        return {}

    days = {}
    for rule in rules:
        if rule["Status"] == "Enabled" and "NoncurrentVersionExpiration" in rule:
            rule_filter = rule.get("Filter", rule)  # in S3's older format, the rule itself has the prefix
            days[rule_filter.get("Prefix", "")] = rule["NoncurrentVersionExpiration"]["NoncurrentDays"]
    return days


def final_snapshots(s3: Any, bucket: str) -> set[str]:  # noqa: ANN401 - boto3's client
    """Return the versions of the snapshots that the controller took while it blocked writes for a stop."""
    versions = s3.list_object_versions(Bucket=bucket, Prefix=FINAL).get("Versions", ())
    return {version["VersionId"] for version in versions}


def empty_protected_bucket(bucket: Any) -> None:  # noqa: ANN401 - boto3's resource
    """Delete a bucket's policy, and then all versions of its objects.

    Raises:
        TimeoutError: S3 keeps refusing to delete an object.
    """
    bucket.Policy().delete()
    wait_until_resolved(lambda: _delete_versions(bucket), _POLICY_TIMEOUT_S)


def _delete_versions(bucket: Any) -> str | None:  # noqa: ANN401 - boto3's resource
    """Try to delete all versions. Return a problem if S3 refuses."""
    try:
        responses = bucket.object_versions.delete()
    except ClientError as error:
        if error.response["Error"]["Code"] != "AccessDenied":
            raise
        return f"S3 has not emptied {bucket.name}: {error}"

    # DeleteObjects reports the errors of single objects in a successful response.
    failures = [failure for response in responses for failure in response.get("Errors", ())]
    if failures:
        return f"S3 has not emptied {bucket.name}: {failures[0]['Code']} for {failures[0]['Key']}"
    return None

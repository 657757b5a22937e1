"""Empties a bucket whose policy denies the deletion of snapshots."""

from __future__ import annotations

from typing import Any

from botocore.exceptions import ClientError

from acceptance.waiting import wait_until_resolved

_POLICY_TIMEOUT_S = 120
"""A bucket's configuration is eventually consistent, so S3 may enforce a deleted policy for a while."""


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

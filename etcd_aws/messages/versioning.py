"""What commands say about a bucket in which each snapshot overwrites the previous one."""

from ..client.status import Status


def enable_versioning_command(bucket: str) -> str:
    """Return the AWS CLI's command that enables a bucket's versioning."""
    return f"aws s3api put-bucket-versioning --bucket {bucket} --versioning-configuration Status=Enabled"


def versioning_warning(bucket: str) -> str:
    """Return the warning for a bucket whose newest snapshot has the version ``null``."""
    return (
        f"Warning: the bucket {bucket} stored its newest snapshot without versioning. Each snapshot overwrites the "
        "last one of its kind, also another cluster's.\n"
        f"  To keep them: {enable_versioning_command(bucket)}\n"
        "  This warning then ends with the next snapshot."
    )


def versioning_warning_of(status: Status) -> str | None:
    """Return the warning if the status calls for it."""
    bucket = status.backup.get("bucket_without_versioning") if status.backup else None
    return versioning_warning(bucket) if bucket else None

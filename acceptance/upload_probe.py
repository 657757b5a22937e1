"""Tries the shipped uploads as a role that is denied uploads without an encryption header."""

import io
import os
from collections.abc import Iterator
from typing import TYPE_CHECKING

from acceptance.permissions import expect_access_denied
from etcd_aws_cluster.aws import uploads

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client

_SIZES = {"in one request": 1024**2, "in parts": 17 * 1024**2}


def upload_and_copy(s3: S3Client, bucket: str) -> Iterator[str]:
    """Upload and copy an object of each size, and yield a line for each success."""
    with expect_access_denied("the role may upload without the header, so this probe would prove nothing"):
        s3.put_object(Bucket=bucket, Key="denied", Body=b"data")

    for manner, size in _SIZES.items():
        content = os.urandom(size)
        uploads.upload(s3, io.BytesIO(content), bucket, "upload")
        _require_content(s3, bucket, "upload", content)
        yield f"AWS: yes, an upload {manner}"

        uploads.copy(s3, {"Bucket": bucket, "Key": "upload"}, bucket, "copy")
        _require_content(s3, bucket, "copy", content)
        yield f"AWS: yes, a copy {manner}"


def _require_content(s3: S3Client, bucket: str, key: str, content: bytes) -> None:
    if s3.get_object(Bucket=bucket, Key=key)["Body"].read() != content:
        raise RuntimeError(f"S3 has accepted the {key}, but its content differs")

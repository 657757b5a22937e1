"""The version ``null``, which S3 gives to each object that is written while versioning is not enabled.

MiniStack stores and overwrites these objects like S3, but differs when they are read:

- If a bucket's versioning is enabled or suspended, S3 reports the version ``null``. Otherwise it reports no version.
- If a bucket has never had versioning, S3 refuses all versions except ``null``.
- The source of a copy may name the version ``null``, also if the object predates versioning.

https://docs.aws.amazon.com/AmazonS3/latest/userguide/AddingObjectstoVersionSuspendedBuckets.html
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from collections.abc import Callable
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import unquote

from ministack.services import s3

_NULL: Final = "null"
_VERSION_HEADER: Final = "x-amz-version-id"
_SOURCE_HEADER: Final = "x-amz-copy-source"


def install() -> None:
    """Put the version ``null`` into MiniStack's GetObject, HeadObject, CopyObject and UploadPartCopy."""
    s3._get_object = _with_null_version(s3._get_object)
    s3._head_object = _with_null_version(s3._head_object)
    s3._copy_object = _with_null_source(s3._copy_object)
    s3._upload_part_copy = _with_null_source(s3._upload_part_copy)


def _with_null_version(read: Callable[..., Any]) -> Callable[..., Any]:
    def read_object(bucket: str, key: str, headers: dict[str, str], query: dict[str, Any] | None = None) -> Any:  # noqa: ANN401
        has_had_versioning = bool(s3._bucket_versioning.get(bucket))
        version = s3._qp(query or {}, "versionId", _NULL)
        if version != _NULL and bucket in s3._buckets and not has_had_versioning:
            return s3._error("InvalidArgument", "Invalid version id specified", 400, f"/{bucket}/{key}")

        status, response_headers, body = read(bucket, key, headers, query)
        if has_had_versioning and status in {HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT}:
            response_headers.setdefault(_VERSION_HEADER, _NULL)
        return status, response_headers, body

    return read_object


def _with_null_source(copy: Callable[..., Any]) -> Callable[..., Any]:
    def copy_object(*arguments: Any) -> Any:  # noqa: ANN401
        *others, headers = arguments
        path, _, query = headers.get(_SOURCE_HEADER, "").partition("?")
        source_bucket, _, source_key = unquote(path).lstrip("/").partition("/")
        has_versions = bool(s3._object_versions.get((source_bucket, source_key)))
        if query == f"versionId={_NULL}" and not has_versions:
            headers = headers | {_SOURCE_HEADER: path}
        return copy(*others, headers)

    return copy_object

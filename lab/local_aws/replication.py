"""A bucket's ReplicationConfiguration, which MiniStack's S3 carries out but its CloudFormation passes over.

A rule selects objects by their tags. MiniStack drops those of a multipart upload, whereas S3 applies them:
https://docs.aws.amazon.com/AmazonS3/latest/API/API_CreateMultipartUpload.html
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this

import xml.etree.ElementTree as ET
from contextvars import ContextVar
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qsl

from ministack.services import s3
from ministack.services.cloudformation import provisioners

_COMPLETING_TAGS: ContextVar[dict[str, str] | None] = ContextVar("completing_tags", default=None)


def install() -> None:
    """Put the property into MiniStack's CloudFormation, and the tags of multipart uploads into its S3."""
    _keep_tags_of_uploads()
    configure = provisioners._s3_apply_configurations

    def with_replication(name: str, props: dict[str, Any], old_props: dict[str, Any] | None = None) -> None:
        configure(name, props, old_props)
        s3._bucket_replication.pop(name, None)
        if replication := props.get("ReplicationConfiguration"):
            rules = [rule | {"Filter": {"Tag": rule["Filter"]["TagFilter"]}} for rule in replication["Rules"]]
            s3._bucket_replication[name] = replication | {"Rules": rules}

    provisioners._s3_apply_configurations = with_replication


def _keep_tags_of_uploads() -> None:
    create = s3._create_multipart_upload
    complete = s3._complete_multipart_upload
    replicate = s3._maybe_replicate

    def create_with_tags(bucket: str, key: str, headers: dict[str, str]) -> Any:  # noqa: ANN401
        status, response_headers, body = create(bucket, key, headers)
        if status == HTTPStatus.OK:
            upload_id = ET.fromstring(body).findtext("{*}UploadId")  # noqa: S314 - MiniStack's own response
            tags = parse_qsl(headers.get("x-amz-tagging", ""), keep_blank_values=True)
            s3._multipart_uploads[upload_id]["tags"] = dict(tags)
        return status, response_headers, body

    def complete_with_tags(bucket: str, key: str, body: bytes, query: dict[str, Any], headers: dict[str, str]) -> Any:  # noqa: ANN401
        tags = s3._multipart_uploads.get(s3._qp(query, "uploadId"), {}).get("tags")
        token = _COMPLETING_TAGS.set(tags)
        try:
            status, response_headers, response_body = complete(bucket, key, body, query, headers)
        finally:
            _COMPLETING_TAGS.reset(token)
        if tags and status == HTTPStatus.OK:
            s3._object_tags[bucket, key, response_headers.get("x-amz-version-id")] = tags
        return status, response_headers, response_body

    def replicate_with_tags(
        bucket: str, key: str, stored: dict[str, Any], data: bytes, tags: dict[str, str] | None = None
    ) -> None:
        replicate(bucket, key, stored, data, tags or _COMPLETING_TAGS.get())

    s3._create_multipart_upload = create_with_tags
    s3._complete_multipart_upload = complete_with_tags
    s3._maybe_replicate = replicate_with_tags

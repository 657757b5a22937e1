"""A byte range of an object's version. MiniStack answers with the whole object if the request names a version."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from http import HTTPStatus
from typing import Any

from ministack.services import s3


def install() -> None:
    """Put ranges into MiniStack's GetObject."""
    plain = s3._get_object

    def get_object(bucket: str, key: str, headers: dict[str, str], query: dict[str, Any] | None = None) -> Any:  # noqa: ANN401
        status, answer, body = plain(bucket, key, headers, query)
        if status != HTTPStatus.OK or "range" not in headers:
            return status, answer, body
        if (wanted := s3._parse_range(headers["range"], len(body))) is None:
            return s3._error("InvalidRange", "The requested range is not satisfiable", 416, f"/{bucket}/{key}")
        start, end = wanted
        kept = {name: value for name, value in answer.items() if not name.lower().startswith("x-amz-checksum")}
        kept |= {"Content-Length": str(end - start + 1), "Content-Range": f"bytes {start}-{end}/{len(body)}"}
        return HTTPStatus.PARTIAL_CONTENT.value, kept, body[start : end + 1]

    s3._get_object = get_object

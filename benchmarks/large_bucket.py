"""Measures what a bucket with 100,000 versions costs the functions.

The functions' own code and boto3 parse responses that are generated in this process, so no request is sent.
"""

import json
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from email.utils import formatdate
from functools import cache
from types import SimpleNamespace
from typing import Any, Final
from unittest.mock import Mock
from urllib.parse import parse_qsl, urlsplit

import boto3.session
from botocore.awsrequest import AWSPreparedRequest, AWSResponse

from benchmarks.results import Results
from etcd_aws_cluster.api.payloads import Snapshot
from etcd_aws_cluster.api.snapshots import HOURLY
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.listing import list_with_origins
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket, as_time
from etcd_aws_cluster.status.backups import report_backups

_VERSIONS: Final = 100_000
_PAGE_SIZE: Final = 1000
_OWNER: Final = "111122223333/eu-west-1/orders"
_NOW: Final = int(time.time())


@dataclass
class _GeneratedS3:
    """Responds to boto3's requests. Version N has the key ``keys[N]``, and is N minutes old."""

    keys: list[str]
    requests: int = 0

    def respond(self, request: AWSPreparedRequest, **_: object) -> AWSResponse:
        self.requests += 1
        query = dict(parse_qsl(urlsplit(request.url).query))
        if request.method == "HEAD":
            return _response(request, headers=self._metadata(int(query["versionId"])))
        return _response(request, body=self._page(query.get("prefix", ""), int(query.get("version-id-marker", -1))))

    def _metadata(self, version: int) -> dict[str, str]:
        headers = {
            "x-amz-version-id": f"{version:032}",
            "Last-Modified": formatdate(_NOW - 60 * version, usegmt=True),
            "Content-Length": "2000000",
        }
        if self.keys[version] == HOURLY:
            headers["x-amz-meta-owner"] = _OWNER
        return headers

    def _page(self, prefix: str, after: int) -> bytes:
        versions = [version for version in range(after + 1, len(self.keys)) if self.keys[version].startswith(prefix)]
        page = versions[:_PAGE_SIZE]
        elements = [_version_element(self.keys[version], version) for version in page]
        if len(versions) > _PAGE_SIZE:
            elements.append(
                f"<IsTruncated>true</IsTruncated><NextKeyMarker>{self.keys[page[-1]]}</NextKeyMarker>"
                f"<NextVersionIdMarker>{page[-1]}</NextVersionIdMarker>"
            )
        return f"<ListVersionsResult>{''.join(elements)}</ListVersionsResult>".encode()


@cache
def _version_element(key: str, version: int) -> str:
    stored_at = datetime.fromtimestamp(_NOW - 60 * version, UTC)
    return (
        f"<Version><Key>{key}</Key><VersionId>{version:032}</VersionId><IsLatest>false</IsLatest>"
        f"<LastModified>{stored_at:%Y-%m-%dT%H:%M:%S}.000Z</LastModified><ETag>{version:032}</ETag><Size>2000000</Size>"
        f"<Owner><ID>{version:064}</ID></Owner><StorageClass>STANDARD</StorageClass></Version>"
    )


def _response(
    request: AWSPreparedRequest, *, headers: Mapping[str, str] | None = None, body: bytes = b""
) -> AWSResponse:
    raw = SimpleNamespace(stream=lambda: iter([body]))
    return AWSResponse(request.url, 200, headers or {}, raw)  # type: ignore[arg-type]


def _operations(s3: Any) -> Iterator[tuple[str, Callable[[], object]]]:  # noqa: ANN401 - boto3's client
    """Yield what the functions do for each command."""
    newest = Snapshot(time=as_time(_NOW), key=HOURLY, version=f"{0:032}", bytes=2_000_000)
    reports = Mock(last_backup=lambda: newest)
    settings = Mock(backup_bucket="shared", has_own_bucket=False, changes_bucket="")
    backups = SnapshotBucket(s3, "shared", Owner(_OWNER))

    yield "status", lambda: report_backups(s3, reports, None, settings, unchanged=(0, 0))
    yield "restore", lambda: RestorePoints(backups, None).select({})
    yield "backup --list", lambda: list_with_origins(backups)


def main() -> None:
    """Measure and print."""
    buckets = {
        "versions of hourly.db": [HOURLY] * _VERSIONS,
        "other objects": [HOURLY, *(f"postgres/wal/{number:024X}.lz4" for number in range(1, _VERSIONS))],
    }
    results = Results(*buckets)
    for column, keys in buckets.items():
        generated = _GeneratedS3(keys)
        s3 = boto3.session.Session("key", "secret", region_name="eu-west-1").client("s3")
        s3.meta.events.register("before-send", generated.respond)  # type: ignore[arg-type]

        for command, operation in _operations(s3):
            generated.requests = 0
            began = time.process_time()
            response = operation()
            results.add(f"{command}: processor time, s", column, time.process_time() - began)
            results.add(f"{command}: requests", column, generated.requests)
        results.add("backup --list: response, MB", column, len(json.dumps(response)) / 10**6)
    print(results.table())


if __name__ == "__main__":
    main()

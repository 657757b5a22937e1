"""S3 buckets in memory, with the calls of boto3 that the backup function and the transfers make.

tests/contract/fakes/test_fake_buckets.py makes the same calls on the lab's S3.
"""

import hashlib
import io
from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

from botocore.exceptions import ClientError
from botocore.hooks import HierarchicalEmitter
from botocore.response import StreamingBody


@dataclass
class StoredObject:
    """One version of an object. Tests may change anything."""

    key: str
    version: str
    stored_at: datetime
    content: bytes
    metadata: dict[str, str]
    tagging: str = ""
    replication_status: str = ""

    @property
    def etag(self):
        return f'"{hashlib.sha256(self.content).hexdigest()}"'


class FakeBuckets:
    """boto3's client for S3.

    Attributes:
        objects: The versions in each bucket, the oldest first.
        versioning: The status of each bucket's versioning: by default "Enabled", or "Suspended", or None if the bucket
            has never had versioning.
        page_size: How many versions a paginator returns at once.
        listed_pages: How many pages of versions the paginators have returned.
        delete_markers: In each bucket, the keys that were deleted after their last version was stored.
    """

    def __init__(self, clock):
        self._clock = clock
        self.objects: dict[str, list[StoredObject]] = defaultdict(list)
        self.versioning: dict[str, str | None] = defaultdict(lambda: "Enabled")
        self.page_size = 1000
        self.listed_pages = 0
        self.delete_markers: dict[str, set[str]] = defaultdict(set)
        self.meta = SimpleNamespace(events=HierarchicalEmitter())
        self._uploads = Counter[str]()

    def create_bucket(self, **request):
        self.versioning[request["Bucket"]] = None

    def put_bucket_versioning(self, **request):
        self.versioning[request["Bucket"]] = request["VersioningConfiguration"]["Status"]

    def add(self, bucket, key, content, metadata, tagging=""):
        """Store a new version of an object. Unless versioning is enabled, it overwrites the version "null"."""
        stored_at = datetime.fromtimestamp(int(self._clock.now()), UTC)
        self._uploads[bucket] += 1
        if self.versioning[bucket] == "Enabled":
            version = f"v{self._uploads[bucket]}"
        else:
            version = "null"
            self.objects[bucket][:] = [old for old in self.objects[bucket] if (old.key, old.version) != (key, version)]
        stored = StoredObject(key, version, stored_at, content, dict(metadata), tagging)
        self.objects[bucket].append(stored)
        self.delete_markers[bucket].discard(key)
        return stored

    def delete_object(self, **request):
        """Hide an object behind a marker. Unless versioning is enabled, its version "null" is lost."""
        bucket, key = request["Bucket"], request["Key"]
        if self.versioning[bucket] != "Enabled":
            self.objects[bucket][:] = [old for old in self.objects[bucket] if (old.key, old.version) != (key, "null")]
        if self.versioning[bucket]:
            self.delete_markers[bucket].add(key)

    copy_object = create_multipart_upload = None  # only boto3's own transfers call these

    def upload_fileobj(self, file, bucket, key, **options):
        arguments = options["ExtraArgs"]
        self.add(bucket, key, file.read(), arguments["Metadata"], arguments.get("Tagging", ""))

    def put_object(self, **request):
        body = request["Body"]
        content = body if isinstance(body, bytes) else body.read()
        self.add(request["Bucket"], request["Key"], content, {})

    def download_fileobj(self, bucket, key, file, **options):
        request = {"Bucket": bucket, "Key": key, **options["ExtraArgs"]}
        file.write(self._find(request, "HeadObject", "404").content)

    def download_file(self, bucket, key, path, **options):
        with Path(path).open("wb") as file:
            self.download_fileobj(bucket, key, file, **options)

    def copy(self, source, bucket, key, **options):
        stored = self._find(source, "HeadObject", "404")
        arguments = options["ExtraArgs"]
        if arguments.get("CopySourceIfMatch", stored.etag) != stored.etag:
            raise ClientError({"Error": {"Code": "412", "Message": "Precondition Failed"}}, "HeadObject")

        replaces_metadata = arguments.get("MetadataDirective") == "REPLACE"
        metadata = arguments["Metadata"] if replaces_metadata else stored.metadata
        request = {"Key": key}
        self.meta.events.emit("provide-client-params.s3.CopyObject", params=request)
        self.add(bucket, key, stored.content, metadata, request.get("Tagging", ""))

    def get_object(self, **request):
        content = self._find(request, "GetObject", "NoSuchKey").content
        if "Range" in request:
            first, last = map(int, request["Range"].removeprefix("bytes=").split("-"))
            if first >= len(content):
                raise ClientError({"Error": {"Code": "InvalidRange"}}, "GetObject")
            content = content[first : last + 1]
        return {"Body": StreamingBody(io.BytesIO(content), len(content))}

    def head_object(self, **request):
        stored = self._find(request, "HeadObject", "404")
        head = {
            "LastModified": stored.stored_at,
            "ContentLength": len(stored.content),
            "ETag": stored.etag,
            "Metadata": stored.metadata,
            "ReplicationStatus": stored.replication_status,
        }
        if self.versioning[request["Bucket"]]:
            head["VersionId"] = stored.version
        return head

    def list_object_versions(self, **request):
        versions = [
            {
                "Key": stored.key,
                "VersionId": stored.version,
                "LastModified": stored.stored_at,
                "Size": len(stored.content),
            }
            for stored in self._matching(request)
        ]
        deleted_keys = [
            key for key in self.delete_markers[request["Bucket"]] if key.startswith(request.get("Prefix", ""))
        ]
        seen_keys = set(deleted_keys)
        for version in versions:
            version["IsLatest"] = version["Key"] not in seen_keys
            seen_keys.add(version["Key"])
        return {"Versions": versions[: request.get("MaxKeys")], "DeleteMarkers": [{"Key": key} for key in deleted_keys]}

    def list_objects_v2(self, **request):
        newest_by_key = {stored.key: stored for stored in reversed(self._matching(request))}
        return {
            "Contents": [{"Key": key, "LastModified": newest_by_key[key].stored_at} for key in sorted(newest_by_key)]
        }

    def get_paginator(self, call):
        if call == "list_object_versions":
            return SimpleNamespace(paginate=self._pages_of_versions)
        return SimpleNamespace(paginate=lambda **request: [getattr(self, call)(**request)])

    def _pages_of_versions(self, **request):
        listing = self.list_object_versions(**request)
        versions = listing.get("Versions", [])
        for start in range(0, len(versions) or 1, self.page_size):
            self.listed_pages += 1
            markers = [] if start else listing.get("DeleteMarkers", [])
            yield {"Versions": versions[start : start + self.page_size], "DeleteMarkers": markers}

    def _matching(self, request):
        """Return the versions with a prefix in S3's order: by key, and the newest version of a key first."""
        newest_first = reversed(self.objects[request["Bucket"]])
        matching = [stored for stored in newest_first if stored.key.startswith(request.get("Prefix", ""))]
        return sorted(matching, key=lambda stored: stored.key)

    def _find(self, request, operation, error_code):
        for stored in reversed(self.objects[request["Bucket"]]):
            if stored.key == request["Key"] and request.get("VersionId") in {None, stored.version}:
                return stored
        raise ClientError({"Error": {"Code": error_code, "Message": "Not Found"}}, operation)

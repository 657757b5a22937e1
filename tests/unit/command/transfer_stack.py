"""Stand-ins for S3 and the backup functions of two clusters. tests/end_to_end/test_transfers.py has the real ones."""

import hashlib
import io
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

from botocore.exceptions import ClientError

from etcd_aws.client import progress
from etcd_aws.client.functions import Function
from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.names import backup_name
from etcd_aws_cluster.api.snapshots import NoSuchSnapshotError
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.etcd import bolt
from tests.unit.command.test_restore_command import Stack


def snapshot_of(label):
    """Return a snapshot file that differs for each label."""
    with tempfile.TemporaryFile() as file:
        bolt.write(file, {b"meta": [(b"label", label.encode())]}, 4096)
        file.seek(0)
        return file.read()


class Version(NamedTuple):
    """One version of an object."""

    key: str
    id: str
    time: datetime
    content: bytes
    metadata: dict

    @property
    def etag(self):
        return hashlib.sha256(self.content).hexdigest()


class Buckets:
    """Versioned buckets. Without a version, each call reads the newest one, as S3 does."""

    def __init__(self):
        self.versions = {}
        self.clock = datetime(2026, 1, 20, tzinfo=UTC)

    def add(self, bucket, key, content, metadata=(), time=None):
        self.clock += timedelta(seconds=1)
        versions = self.versions.setdefault(bucket, [])
        versions.append(Version(key, f"{bucket}-{len(versions)}", time or self.clock, content, dict(metadata)))
        return versions[-1]

    def read(self, bucket, key, version=None):
        for stored in reversed(self.versions.get(bucket, [])):
            if stored.key == key and version in {None, stored.id}:
                return stored
        raise ClientError({"Error": {"Code": "404", "Message": "Not Found"}}, "HeadObject")

    def head_object(self, **request):
        stored = self.read(request["Bucket"], request["Key"], request.get("VersionId"))
        identity = {"VersionId": stored.id, "ETag": stored.etag, "Metadata": stored.metadata}
        return identity | {"LastModified": stored.time, "ContentLength": len(stored.content)}

    def get_object(self, **request):
        stored = self.read(request["Bucket"], request["Key"], request.get("VersionId"))
        first, last = map(int, request["Range"].removeprefix("bytes=").split("-"))
        if first >= len(stored.content):
            raise ClientError({"Error": {"Code": "InvalidRange"}}, "GetObject")
        return {"Body": io.BytesIO(stored.content[first : last + 1])}

    def get_paginator(self, _operation):
        return SimpleNamespace(paginate=self._pages)

    def _pages(self, **request):
        newest_first = self.versions.get(request["Bucket"], [])[::-1]
        for stored in sorted(newest_first, key=lambda stored: stored.key):
            if stored.key.startswith(request.get("Prefix", "")):
                row = {"Key": stored.key, "VersionId": stored.id, "LastModified": stored.time}
                yield {"Versions": [row | {"Size": len(stored.content)}]}

    def download_fileobj(self, bucket, key, file, **options):
        file.write(self.read(bucket, key, options["ExtraArgs"].get("VersionId")).content)

    def download_file(self, bucket, key, path, **options):
        with Path(path).open("wb") as file:
            self.download_fileobj(bucket, key, file, **options)

    def upload_fileobj(self, file, bucket, key, **options):
        self.add(bucket, key, file.read(), options["ExtraArgs"]["Metadata"])

    def upload_file(self, path, bucket, key, **options):
        with Path(path).open("rb") as file:
            self.upload_fileobj(file, bucket, key, **options)

    def copy(self, source, bucket, key, **options):
        stored, extra = self.read(source["Bucket"], source["Key"], source.get("VersionId")), options["ExtraArgs"]
        if extra.get("CopySourceIfMatch", stored.etag) != stored.etag:
            raise ClientError({"Error": {"Code": "PreconditionFailed"}}, "CopyObject")
        is_replaced = extra.get("MetadataDirective") == "REPLACE"
        self.add(bucket, key, stored.content, extra["Metadata"] if is_replaced else stored.metadata)


class TransferStack(Stack):
    """The cluster ``orders``, and the backups of ``orders`` and ``users``. Each bucket has its cluster's name.

    Attributes:
        selected: What the backup function adds to each restore point that it selects.
        verdict: What it adds to each inspection.
        inspected: The content of each snapshot that it has inspected.
    """

    def __init__(self, monkeypatch):
        super().__init__()
        self.s3 = Buckets()
        self.selected, self.verdict, self.inspected = {}, {}, []
        monkeypatch.setattr(Function, "invoke", lambda function, **event: self._invoke(function._name, event))
        monkeypatch.setattr("etcd_aws.commands.restore.current_pause", lambda *_: None)
        monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda: self.now, sleep=self.sleep))

    @property
    def restored(self):
        """The content of the object that the controller was asked to restore."""
        return self.s3.read("orders", self.request["key"], self.request["version"]).content

    def client(self, service, **_options):
        return self.s3 if service == "s3" else self

    def backups(self, cluster="orders"):
        return SnapshotBucket(self.s3, cluster, Owner(cluster))

    def _invoke(self, function, event):
        cluster = "users" if function == backup_name("users") else "orders"
        if "where" in event:
            return {"bucket": cluster}
        if "select" in event:
            return self._select(cluster, event["select"])
        if "assemble" in event:
            search = event["assemble"]
            base = self.s3.read(cluster, search["snapshot"]["key"], search["snapshot"]["version"])
            return self._store(cluster, "assembled.db", f"{base.metadata['label']} up to {search['revision']}")
        if event.get("take") == "manual":
            return self._store(cluster, "manual.db", f"{cluster} now")
        if "check" in event:
            self.inspected.append(self.s3.read(cluster, event["check"]["key"], event["check"]["version"]).content)
            return self.invoke(**event) | self.verdict
        return self.backups(cluster).list() if "list" in event else self.invoke(**event)

    def _select(self, cluster, selection):
        points = RestorePoints(self.backups(cluster), None)
        try:
            return points.describe(points.select(selection)) | self.selected.get(cluster, {})
        except NoSuchSnapshotError as error:
            raise CommandError(str(error)) from error

    def _store(self, cluster, key, label):
        stored = self.s3.add(cluster, key, snapshot_of(label), {"owner": cluster})
        return {"time": stored.time.isoformat(), "key": key, "version": stored.id, "bytes": len(stored.content)}

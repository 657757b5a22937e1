"""A stand-in for the backup functions of two clusters. tests/end_to_end/test_transfers.py has the real ones."""

import itertools
import tempfile
from argparse import Namespace
from datetime import UTC, datetime
from types import SimpleNamespace

from etcd_aws.client.functions import Function
from etcd_aws.commands.backup import backup
from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.names import backup_name
from etcd_aws_cluster.api.snapshots import NoSuchSnapshotError
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.listing import list_with_origins
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.snapshot import bolt
from tests.fakes.fake_buckets import FakeBuckets
from tests.support.restore_stack import Stack


def snapshot_of(label):
    """Return a snapshot file that differs for each label."""
    with tempfile.TemporaryFile() as file:
        bolt.write(file, {b"meta": [(b"label", label.encode())]}, 4096)
        file.seek(0)
        return file.read()


class TransferStack(Stack):
    """The cluster ``orders``, and the backups of ``orders`` and ``users``. Each bucket has its cluster's name.

    Attributes:
        selected: What the backup function adds to each restore point that it selects.
        verdict: What it adds to each inspection.
        inspected: The content of each snapshot that it has inspected.
    """

    def __init__(self, monkeypatch):
        super().__init__()
        seconds = itertools.count(datetime(2026, 1, 20, tzinfo=UTC).timestamp())
        self.s3 = FakeBuckets(SimpleNamespace(now=lambda: next(seconds)))
        self.selected, self.verdict, self.inspected = {}, {}, []
        self.is_running = True
        monkeypatch.setattr(Function, "invoke", lambda function, **event: self._invoke(function._name, event))
        monkeypatch.setattr("etcd_aws.commands.restore.target.current_pause", lambda *_: None)

    @property
    def restored(self):
        """The content of the object that the controller was asked to restore."""
        return self.read("orders", self.request["key"], self.request["version"]).content

    def add(self, bucket, key, content, metadata=(), time=None):
        stored = self.s3.add(bucket, key, content, metadata)
        stored.stored_at = time or stored.stored_at
        return stored

    def read(self, bucket, key, version):
        return next(stored for stored in self.s3.objects[bucket] if (stored.key, stored.version) == (key, version))

    def client(self, service, **_options):
        return self.s3 if service == "s3" else self

    def backups(self, cluster="orders"):
        return SnapshotBucket(self.s3, cluster, Owner(cluster))

    def _invoke(self, function, event):  # noqa: PLR0911 - one for each operation
        assert "orders" in function or "users" in function
        cluster = "users" if function == backup_name("users") else "orders"
        if "where" in event:
            return {"bucket": cluster}
        if "select" in event:
            return self._select(cluster, event["select"])
        if "assemble" in event:
            search = event["assemble"]
            base = self.read(cluster, search["snapshot"]["key"], search["snapshot"]["version"])
            return self._store(cluster, "assembled.db", f"{base.metadata['label']} up to {search['revision']}")
        if "origins" in event:
            return list_with_origins(self.backups(cluster))
        if "take" in event and not self.is_running:
            return {"bytes": 0}
        if event.get("take") == "manual":
            return self._store(cluster, "manual.db", f"{cluster} now")
        if "check" in event:
            self.inspected.append(self.read(cluster, event["check"]["key"], event["check"]["version"]).content)
            return self.invoke(**event) | self.verdict
        return self.backups(cluster).list() if "list" in event else self.invoke(**event)

    def _select(self, cluster, selection):
        points = RestorePoints(self.backups(cluster), None)
        try:
            return points.describe(points.select(selection)) | self.selected.get(cluster, {})
        except (NoSuchSnapshotError, AwsError) as error:
            raise CommandError(str(error)) from error

    def _store(self, cluster, key, label):
        stored = self.add(cluster, key, snapshot_of(label), {"owner": cluster})
        return {
            "time": stored.stored_at.isoformat(),
            "key": key,
            "version": stored.version,
            "bytes": len(stored.content),
        }


def export(stack, path, at=None):
    backup.run(stack, Namespace(cluster="orders", out=path, at=at, list=False, output="json", clock=stack.clock))
    return path.read_bytes()

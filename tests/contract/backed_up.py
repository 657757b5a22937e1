"""One real etcd member with its buckets in the lab's S3."""

from __future__ import annotations

import gzip
import json
import random
import subprocess
import time
import uuid
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

from etcd_aws_cluster.api.payloads import Snapshot
from etcd_aws_cluster.backup.continuous import capture
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoint, RestorePoints
from etcd_aws_cluster.backup.interval import newest
from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.login import Login, User
from lab import Lab
from tests.support.real_etcd import RealEtcd, eventually, find_binary

ALL = {"key": "AA==", "range_end": "AA=="}
PATIENT = timedelta(seconds=20)


def text(raw: bytes) -> str:
    return b64encode(raw).decode()


class Cluster:
    """One member and its two buckets. After ``restore`` the member is another one."""

    def __init__(self, hosts: RealEtcd, client: EtcdClient, s3: Any) -> None:
        self.hosts, self.client, self.s3, self.name = hosts, client, s3, "a"
        snapshots, self.bucket = uuid.uuid4().hex, uuid.uuid4().hex
        for bucket in (snapshots, self.bucket):
            s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=snapshots, VersioningConfiguration={"Status": "Enabled"})
        self.snapshots = snapshots
        self.backups, self.changes = SnapshotBucket(s3, snapshots, Owner("orders")), ChangeBucket(s3, self.bucket)
        self.points = RestorePoints(self.backups, self.changes)
        self._start()

    def _start(self) -> None:
        self.hosts.form([self.name])
        self.endpoint = self.hosts.endpoint(self.name)
        eventually(lambda: self.client.read(self.endpoint).is_linearizable)

    def call(self, path: str, **body: object) -> Any:
        return self.client.call(self.endpoint, path, body, PATIENT)

    def put(self, key: bytes, value: bytes = b"value", lease: int = 0) -> int:
        return int(self.call("/kv/put", key=text(key), value=text(value), lease=str(lease))["header"]["revision"])

    def data(self, revision: int = 0) -> list[Mapping[str, str]]:
        """Return all keys, each with its value, revisions, version and lease."""
        return list(self.call("/kv/range", **ALL, revision=str(revision)).get("kvs", ()))

    def change_at_random(self, dice: random.Random, leases: list[int]) -> None:
        for _ in range(20):
            names = [b"\xff/%03d" % number * (1 + number % 50) for number in dice.sample(range(900), 40)]
            values = [dice.randbytes(dice.choice((0, 10, 127, 128, 5000))) for _ in names]
            puts = [
                {"request_put": {"key": text(name), "value": text(value), "lease": str(dice.choice([0, *leases]))}}
                for name, value in zip(names, values, strict=True)
            ]
            self.call("/kv/txn", success=puts)
            self.call("/kv/deleterange", key=text(names[0][:4]), range_end=text(names[0][:4] + b"5"))

    def capture(self) -> bool:
        """Run as each minute."""
        return capture.capture(self.client, [self.endpoint], (), self.backups, self.changes, has_nat=False)

    def begin(self) -> None:
        """Have the first snapshot taken. S3 tells times in whole seconds, so go on in the next one."""
        assert not self.capture(), "the first run has no snapshot to continue"
        self.next_second()

    def next_second(self) -> None:
        now = int(time.time())
        eventually(lambda: int(time.time()) > now)

    def snapshot(self, key: str = "") -> Snapshot:
        return self.backups.take(self.client, self.client.read(self.endpoint), key)

    def latest(self) -> RestorePoint:
        return self.points.latest(newest(self.backups.newest()))

    def restore(self, point: RestorePoint, *flags: str) -> None:
        """Replace the member by one with the data of a restore point."""
        self.hosts.kill(self.name)
        self.name += "a"
        path, peer = self.hosts.directory / f"{self.name}.db", self.hosts.peer_url(self.name)
        with path.open("wb") as file:
            self.backups.download(self.points.store(point), file)
        status(self.hosts, path)  # etcd's own tool checks each page
        tool = next(each for each in map(self.hosts.binary.with_name, ("etcdutl", "etcdctl")) if each.exists())
        member = [
            f"--name={self.name}",
            f"--initial-cluster={self.name}={peer}",
            f"--initial-advertise-peer-urls={peer}",
        ]
        command = [str(tool), "snapshot", "restore", str(path), f"--data-dir={path.with_suffix('.data')}"]
        subprocess.run([*command, *member, *flags], env={"ETCDCTL_API": "3"}, capture_output=True, check=True)
        self._start()

    def replace_in(self, segment: Segment, old: bytes, new: bytes) -> None:
        content = gzip.decompress(self.s3.get_object(Bucket=self.bucket, Key=segment.key)["Body"].read())
        assert old in content
        self.s3.put_object(Bucket=self.bucket, Key=segment.key, Body=gzip.compress(content.replace(old, new)))


@contextmanager
def backed_up(version: str, lab: Lab, directory: Path) -> Iterator[Cluster]:
    login = Login(lambda: User("root", "secret"))
    with (
        closing(RealEtcd(find_binary(version), directory, ["--bcrypt-cost=4"])) as hosts,
        EtcdClient(connect_timeout=PATIENT, read_timeout=PATIENT, login=login) as client,
    ):
        yield Cluster(hosts, client, lab.client("s3"))


def status(hosts: RealEtcd, path: Path) -> dict[str, int]:
    """Return what etcd's own tool finds in a snapshot."""
    tool = hosts.binary.with_name("etcdutl")
    tool = tool if tool.exists() else hosts.binary.with_name("etcdctl")
    command = [str(tool), "snapshot", "status", str(path), "--write-out=json"]
    told = subprocess.run(command, env={"ETCDCTL_API": "3"}, capture_output=True, text=True, check=True).stdout
    found: dict[str, int] = json.loads(told)
    return found

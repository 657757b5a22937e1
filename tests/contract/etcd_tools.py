"""Runs etcd's own tools, and saves snapshots for them to check. The member is the one named ``a``."""

import json
import subprocess
from pathlib import Path

from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.snapshot.checksum import SnapshotFile
from tests.support.real_etcd import RealEtcd


def etcdctl(hosts: RealEtcd, *arguments: str, stdin: str = "") -> str:
    """Run etcdctl and return its output. To call other members, pass ``--endpoints`` as the first argument."""
    if not arguments[0].startswith("--endpoints"):
        arguments = (f"--endpoints={hosts.endpoint('a')}", *arguments)
    return _run(hosts.binary.with_name("etcdctl"), "--command-timeout=60s", *arguments, stdin=stdin)


def etcdutl(hosts: RealEtcd, *arguments: str) -> str:
    """Run etcdutl and return its output. In etcd 3.4, etcdctl has its commands."""
    tool = hosts.binary.with_name("etcdutl")
    if not tool.exists():
        tool = hosts.binary.with_name("etcdctl")
    return _run(tool, *arguments)


def snapshot_status(hosts: RealEtcd, path: Path) -> dict[str, int]:
    """Check each page of a snapshot with etcd's tool, and return the tool's report."""
    return json.loads(etcdutl(hosts, "snapshot", "status", str(path), "--write-out=json"))


def save_snapshot(client: EtcdClient, hosts: RealEtcd, path: Path) -> None:
    """Take a snapshot with the shipped client, and write it to a file."""
    with client.snapshot(hosts.endpoint("a")) as chunks, path.open("wb") as file:
        source = SnapshotFile(chunks)
        while content := source.read(10_000):
            file.write(content)


def _run(tool: Path, *arguments: str, stdin: str = "") -> str:
    process = subprocess.run(
        [str(tool), *arguments], input=stdin, env={"ETCDCTL_API": "3"}, capture_output=True, text=True, check=True
    )
    return process.stdout

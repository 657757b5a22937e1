"""Takes snapshots of a real etcd member, with the shipped client or with etcdctl."""

from __future__ import annotations

import subprocess
from pathlib import Path

from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.snapshot.checksum import SnapshotFile
from tests.support.real_etcd import RealEtcd


def etcdctl(hosts: RealEtcd, *arguments: str, stdin: str = "") -> str:
    """Run etcdctl, which etcd's own users have; it asks the first member if no flag says otherwise."""
    to = () if arguments[0].startswith("--endpoints") else (f"--endpoints={hosts.endpoint('a')}",)
    command = [str(hosts.binary.with_name("etcdctl")), "--command-timeout=60s", *to, *arguments]
    environment = {"ETCDCTL_API": "3"}
    return subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True, check=True).stdout


def save(client: EtcdClient, hosts: RealEtcd, path: Path) -> None:
    """Write a snapshot to a file."""
    with client.snapshot(hosts.endpoint("a")) as chunks, path.open("wb") as file:
        source = SnapshotFile(chunks)
        while content := source.read(10_000):
            file.write(content)

"""The check of a snapshot's checksum while real etcd streams it."""

from pathlib import Path

import pytest

from etcd_aws_cluster.core.errors import SnapshotError
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.streams import blobs_of_gateway
from etcd_aws_cluster.snapshot.checksum import SnapshotFile
from tests.contract.gateway import CALL_TIMEOUT
from tests.support.real_etcd import RealEtcd


def test_a_truncated_snapshot_is_never_accepted_as_complete(etcd: RealEtcd, tmp_path: Path) -> None:
    with EtcdClient(connect_timeout=CALL_TIMEOUT, read_timeout=CALL_TIMEOUT) as client:
        with client.stream(etcd.endpoint("a"), "/maintenance/snapshot", {}) as chunks:
            body = b"".join(chunks)
        lines = body.splitlines(keepends=True)

        for damaged in (lines[:-1], lines[1:], [], [*lines[:-1], b'{"error":{"message":"shutting down"}}\n']):
            with pytest.raises(SnapshotError):
                SnapshotFile(blobs_of_gateway(damaged)).read()

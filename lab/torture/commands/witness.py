"""Asks etcd and S3 what is true, without the help of any command."""

import contextlib
import tempfile
import threading
import time
from typing import TYPE_CHECKING, Final, Self

from etcd_aws_cluster.api.snapshots import name_of
from etcd_aws_cluster.buckets.snapshots import list_snapshots
from etcd_aws_cluster.snapshot.mvcc import Database
from lab.deployment import ACCOUNT
from lab.kv import FAILURES, Kv
from lab.settings import OPERATOR_ROLE
from lab.torture.commands.evidence import Cluster, SnapshotContent

if TYPE_CHECKING:
    from collections.abc import Collection

    from lab import Lab
    from lab.clients import Clients

_POLL_S: Final = 0.1
_RECENT_S: Final = 1.0
_PROBE_TIMEOUT_S: Final = (5.0, 15.0)  # long enough for an election on a busy machine


class Witness:
    """Inside ``with``, reads the keys of each new cluster as soon as the clients have found it.

    Attributes:
        clusters: By their IDs, the oldest first.
    """

    def __init__(self, lab: Lab, clients: Clients) -> None:
        self._lab = lab
        self._clients = clients
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self._known_statuses = 0
        self.clusters: dict[int, Cluster] = {}

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def has_read(self, cluster_id: int) -> bool:
        """Whether the keys of a cluster are known."""
        return cluster_id in self.clusters and self.clusters[cluster_id].keys is not None

    def sees_leader(self) -> bool:
        """Whether a member has reported a leader to the clients within the last second."""
        since = time.monotonic() - _RECENT_S
        return any(status.leader for status in self._clients.history.seen if status.at > since)

    def writable_cluster(self) -> int | None:
        """Write a key now. Return the ID of the cluster that has accepted it; None if no member has."""
        with Kv(self._lab.tls, _PROBE_TIMEOUT_S) as kv:
            return self._write(kv)[0]

    def probe(self) -> tuple[int | None, frozenset[str] | None]:
        """Return :meth:`writable_cluster`, and the clients' keys in that cluster if they can be read."""
        with Kv(self._lab.tls, _PROBE_TIMEOUT_S) as kv:
            cluster_id, url = self._write(kv)
            return cluster_id, self._read_keys(kv, url) if url else None

    def _write(self, kv: Kv) -> tuple[int, str] | tuple[None, None]:
        for url in self._lab.client_urls():
            with contextlib.suppress(*FAILURES):
                return kv.put(url, "probe", "").cluster_id, url
        return None, None

    def read_snapshots(self, names: Collection[str]) -> dict[str, list[SnapshotContent]]:
        """Return the content of the snapshots with these names. A name that no snapshot has is left out."""
        s3 = self._lab.client("s3", role_arn=f"arn:aws:iam::{ACCOUNT}:role/{OPERATOR_ROLE}")
        bucket = self._lab.backup_bucket()

        contents: dict[str, list[SnapshotContent]] = {}
        for snapshot in list_snapshots(s3, bucket):
            for name in {name_of(snapshot), f"{snapshot['key']}@{snapshot['version']}"}.intersection(names):
                stored = s3.get_object(Bucket=bucket, Key=snapshot["key"], VersionId=snapshot["version"])
                keys = self._keys_in(stored["Body"].read())
                cluster_id = int(stored["Metadata"]["cluster-id"], 16)
                contents.setdefault(name, []).append(SnapshotContent(cluster_id, keys))
        return contents

    def _keys_in(self, snapshot: bytes) -> frozenset[str]:
        with tempfile.TemporaryFile() as file:
            file.write(snapshot)
            keys = [key.decode() for key in Database(file).state()]
        return frozenset(key for key in keys if key.startswith(self._clients.prefix))

    def _watch(self) -> None:
        while not self._ended.wait(_POLL_S):
            statuses = self._clients.history.seen[self._known_statuses :]
            self._known_statuses += len(statuses)
            for status in statuses:
                if status.leader:
                    cluster = self.clusters.setdefault(status.cluster_id, Cluster(status.cluster_id, status.at))
                    if cluster.keys is None:
                        with Kv(self._lab.tls) as kv:
                            cluster.keys = self._read_keys(kv, status.url)

    def _read_keys(self, kv: Kv, url: str) -> frozenset[str] | None:
        with contextlib.suppress(RuntimeError):
            return frozenset(kv.get_prefix([url], self._clients.prefix))
        return None

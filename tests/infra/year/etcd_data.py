"""Lets the fake etcd serve real snapshot files and watch events. Each write of a client changes the same key."""

import io
from contextlib import contextmanager

from etcd_aws_cluster.snapshot import bolt, mvcc
from etcd_aws_cluster.snapshot.checksum import DIGEST_BYTES

_PAGE_BYTES = 512


class EtcdData:
    """The calls with which the backup function reads data."""

    def __init__(self, etcd):
        self._etcd = etcd

    @contextmanager
    def snapshot(self, endpoint):
        revision = self._status(endpoint).revision
        entries = mvcc.entries([_put(revision)], revision - 1, revision) if revision > 1 else ()
        file = io.BytesIO()
        bolt.write(file, {b"key": entries, b"meta": (), b"lease": (), b"alarm": ()}, _PAGE_BYTES)
        content = file.getvalue()
        yield iter([content[:-DIGEST_BYTES], content[-DIGEST_BYTES:]])

    def call(self, endpoint, *_request):
        status = self._status(endpoint)
        return {"header": {"cluster_id": status.cluster_id, "revision": status.revision}}

    def watch(self, _client, endpoint, request):
        status = self._status(endpoint)
        revisions = range(int(request["start_revision"]), status.revision + 1)
        yield {"header": {"cluster_id": status.cluster_id}, "events": [_put(revision) for revision in revisions]}

    def _status(self, endpoint):
        status = self._etcd.read(endpoint)
        assert status.cluster_id, f"the backup function reads from a member that is down: {status.error}"
        return status


def _put(revision):
    """Return the watch event for a write to the key ``/k``."""
    return {"kv": {"key": "L2s=", "create_revision": "2", "mod_revision": str(revision), "version": str(revision - 1)}}

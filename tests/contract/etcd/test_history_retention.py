"""How much history real etcd keeps, for the rule in docs/capacity.md.

With a retention of up to an hour, etcd compacts once per retention. So these seconds behave like the default of one
hour. A slow machine only makes the history longer, so the test asserts the lengths that it reaches at least.
"""

import time
from contextlib import closing

import pytest

from etcd_aws_cluster.etcd.client import EtcdClient
from tests.contract.gateway import CALL_TIMEOUT, b64
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd
RETENTION_S = 2
FLAGS = ["--auto-compaction-mode=periodic", f"--auto-compaction-retention={RETENTION_S}s"]


class Writer:
    """Writes steadily to a member, and notes when each write began."""

    def __init__(self, etcd, endpoint):
        self._etcd = etcd
        self._endpoint = endpoint
        self._began_at = {}
        self._compacted = 0

    @property
    def revision(self):
        return max(self._began_at)

    def write(self):
        began_at = time.monotonic()
        response = self._etcd.call(self._endpoint, "/kv/put", {"key": b64(b"key")}, CALL_TIMEOUT)
        self._began_at[int(response["header"]["revision"])] = began_at

    def history_s(self):
        """Return the age of the oldest revision that the last known compaction has kept."""
        return time.monotonic() - self._began_at[max(self._compacted, min(self._began_at))]

    def write_until_compaction(self, at_least=0):
        """Wait for a compaction that reaches at least a revision, and return how long the history was until then."""

        def write_and_look():
            self.write()
            compacted = self._etcd.read_metrics(self._endpoint).compact_revision
            return compacted if compacted > self._compacted and compacted >= at_least else None

        compacted = eventually(write_and_look)
        peak_s = self.history_s()
        self._compacted = compacted
        return peak_s


def test_the_history_grows_to_twice_the_retention_and_a_new_leader_adds_another_retention(tmp_path):
    hosts = RealEtcd(find_binary(V3[-1]), tmp_path, FLAGS)
    with closing(hosts), EtcdClient(connect_timeout=CALL_TIMEOUT, read_timeout=CALL_TIMEOUT) as etcd:
        hosts.form(["a"])
        endpoint = hosts.endpoint("a")
        eventually(lambda: etcd.read(endpoint).is_linearizable)
        writer = Writer(etcd, endpoint)
        for _ in range(2):  # the first compaction may be from before the first write
            writer.write_until_compaction()

        # etcd notes its revision ten times per retention, so the limits allow for one such step.
        assert writer.write_until_compaction() >= 1.9 * RETENTION_S

        # Like the member that replaces a leader, a restarted member is a new process.
        time.sleep(0.7 * RETENTION_S)
        hosts.kill("a")
        hosts.restart("a")
        eventually(lambda: etcd.read(endpoint).is_linearizable)
        assert writer.write_until_compaction(at_least=writer.revision) >= 2.6 * RETENTION_S

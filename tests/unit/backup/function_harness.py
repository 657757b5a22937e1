"""The backup function with its cluster and its buckets, for tests that call its handler."""

import json

from etcd_aws_cluster.api.restore import Phase, RestoreProgress, RestoreRequest
from etcd_aws_cluster.api.stage import Purpose
from etcd_aws_cluster.backup import function
from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from tests.support.lambda_harness import LambdaHarness, put_events, snapshot_file

OWNER = "111122223333/eu-west-1/orders"
OTHER_OWNERS = {
    "account": "444455556666/eu-west-1/orders",
    "region": "111122223333/us-east-1/orders",
    "cluster": "111122223333/eu-west-1/users",
}
ATTEMPT = 1_700_000_000
"""The time at which the controller has requested a final snapshot."""

HOURLY_RUN = {"every_min": 60, "has_nat": False}
QUICK_RUN = {"every_min": 1, "has_nat": False}
STORE_CHANGES = {"changes": True, "has_nat": False}
VERIFY = {"prove": True}
MEASURE_COPY = {"copy": True}


class BackupFunction(LambdaHarness):
    """The backup function of a cluster that has two keys.

    Attributes:
        metrics: What the last invocation has published.
    """

    def __init__(self, monkeypatch, capsys):
        super().__init__(monkeypatch)
        self._capsys = capsys
        self.metrics = {}
        self.configure(backup_bucket="snapshots", etcd_version="3.5.30")
        self.etcd.write("a")
        self.etcd.write("b")

    @property
    def snapshots(self):
        """The objects in the bucket, the oldest first."""
        return self.s3.objects["snapshots"]

    def invoke(self, event, _context=None):
        """Call the handler, and check that it closes its connections to etcd."""
        self._capsys.readouterr()
        try:
            return function.handle(event, self.context)
        finally:
            assert not self.etcd.is_open
            self.metrics = self._printed_metrics()

    def add_snapshot(self, key, content=None, **metadata):
        """Store a snapshot a minute after the previous one, and return it as commands name it.

        An empty value in ``metadata`` removes that field.
        """
        self.clock.sleep(60)
        defaults = {"owner": OWNER, "cluster-id": f"{self.cluster.cluster_id:x}", "revision": "3"}
        metadata = {name: value for name, value in (defaults | metadata).items() if value}
        stored = self.s3.add("snapshots", key, content or snapshot_file(["a", "b"]), metadata)
        return {
            "time": stored.stored_at.isoformat(),
            "key": key,
            "version": stored.version,
            "bytes": len(stored.content),
        }

    def add_change(self, key):
        """Store the write of revision 4 in the bucket with the changes."""
        self.clock.sleep(60)
        segment = Segment(f"{self.cluster.cluster_id:x}", int(self.clock.now() * 1000), after=3, until=4)
        ChangeBucket(self.s3, "changes").add(segment, [{"events": put_events([key], first_revision=4)}])

    def request_final_snapshot(self):
        """Do what the controller does before the group becomes empty, and return the function's report."""
        self.change_record(snapshot_attempt=ATTEMPT)
        self.invoke({"last": True})
        return self.store.read().final_snapshot

    def request_restore(self, version):
        """Begin the restore of this version of ``hourly.db``."""
        request = RestoreRequest(id="1", key="hourly.db", version=version, group_arn="", replaces_generation=1)
        self.store.parameters["restore-request"] = request.to_json()
        self.change_record(restore_progress=RestoreProgress(id="1", phase=Phase.SAVING, requested_at=ATTEMPT))

    def save_for_restore(self):
        """Do what the controller does before a restore, and return the function's report."""
        self.change_record(snapshot_purpose=Purpose.RESTORE, snapshot_attempt=ATTEMPT)
        return self.request_final_snapshot()

    def lose_all_instances(self):
        self.kill(0, 1, 2)
        self.change_record(terminated_since=dict.fromkeys(self.instances, ATTEMPT))

    def source_of(self, stored):
        """Return the position of the member that a stored snapshot was taken of."""
        member_ids = [f"{member_id:x}" for member_id in self.cluster.members]
        return member_ids.index(stored.metadata["member-id"])

    def _printed_metrics(self):
        printed = {}
        for line in map(json.loads, self._capsys.readouterr().out.splitlines()):
            for directive in line.get("_aws", {}).get("CloudWatchMetrics", ()):
                assert line["cluster"] == "orders"
                printed |= {metric["Name"]: sum(line[metric["Name"]]) for metric in directive["Metrics"]}
        return printed

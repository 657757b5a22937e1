"""A stand-in for the functions, the group and the parameters that ``etcd-aws restore`` uses."""

import json
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from etcd_aws.client.backups import Snapshot
from etcd_aws.commands.restore.command import RestoreCommand
from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.parameters import Parameter
from tests.fakes.fake_clock import FakeClock
from tests.support.statuses import oldest_status

BACKUP = Snapshot("2026-01-17T03:00:07+00:00", "hourly.db", "backup", 2_000_000)
REPLACED = Snapshot("2026-01-17T03:30:00+00:00", "replaced.db", "replaced", 1)
ASSEMBLED = Snapshot("2026-01-17T03:31:00+00:00", "assembled.db", "assembled", 1)
SURVIVOR = {"has_quorum": False, "silent": [], "cluster": "c1", "revision": 9}


class Stack:
    """The functions, the group and the parameters of a cluster with one instance.

    Attributes:
        point: What the backup function chooses.
        inspections: Its verdicts by version. Other snapshots pass.
        final: What it adds to a snapshot of the replaced data.
        member: What the status function reports of the one member, unless it fails with ``status_error``.
        new_cluster: The states that the record goes through once the group has its size again.
        calls: The calls that would change something.
    """

    exceptions = SimpleNamespace(ParameterNotFound=LookupError)

    def __init__(self):
        self.record = {"state": "existing", "generation": 1}
        self.clock = FakeClock(datetime(2026, 2, 1, tzinfo=UTC).timestamp())
        self.requested_at = int(self.clock.now())
        self.lifecycle, self.desired, self.request = "InService", 1, None
        self.point = {"snapshot": BACKUP.as_payload(), "time": BACKUP.time, "cluster": "c1", "revision": 9, "pieces": 0}
        self.point |= {"notes": [], "doubts": [], "origin": "", "has_quorum": True}
        self.inspections, self.final = {}, {}
        self.member = {"healthy": False, "instance": "i-1", "address": "", "error": "connection refused"}
        self.member |= {"instance_state": "running", "role": "voter", "version": None, "behind": None}
        self.status_error = None
        self.new_cluster = iter([{"state": "existing", "generation": 2}])
        self.calls = []
        self.said = []

    def restore(self, when="latest", *, ask=False, force=False, **options):
        RestoreCommand(self, "orders", ask=ask, force=force, say=self.said.append, clock=self.clock).run(
            when, **options
        )
        return self.request["version"]

    def refuses(self, reason, *arguments, **options):
        with pytest.raises(CommandError, match=reason):
            self.restore(*arguments, **options)
        return not self.calls

    def lose_quorum(self, **survivor):
        self.point["has_quorum"], self.final = False, SURVIVOR | survivor

    def invoke(self, **event):
        if "check" in event:
            return {"problem": "", "keys": 1234, "skipped": [], "revision": 9} | self.inspections.get(
                event["check"]["version"], {}
            )
        if "take" in event:
            return REPLACED.as_payload() | self.final
        if "assemble" in event:
            return ASSEMBLED.as_payload()
        if "select" in event:
            return self.point
        if "list" in event:
            return [BACKUP.as_payload()]
        if self.status_error:
            raise self.status_error
        plan = oldest_status()["plan"] | {"reason": "FORMING", "because": "the members are restoring the snapshot"}
        return oldest_status(plan=plan, members=[self.member], voters=self.desired, healthy_voters=self.desired, size=1)

    # boto3

    def client(self, *_arguments, **_options):
        return self

    def describe_auto_scaling_groups(self, **_request):
        instance = {"InstanceId": "i-1", "LifecycleState": self.lifecycle, "ProtectedFromScaleIn": False}
        group = {"AutoScalingGroupName": "orders", "AutoScalingGroupARN": "arn", "SuspendedProcesses": []}
        group |= {"MinSize": self.desired, "DesiredCapacity": self.desired, "Instances": [instance] * self.desired}
        return {"AutoScalingGroups": [group]}

    def describe_lifecycle_hooks(self, **_request):
        hook = {"LifecycleHookName": "etcd-terminate", "LifecycleTransition": "autoscaling:EC2_INSTANCE_TERMINATING"}
        return {"LifecycleHooks": [hook | {"DefaultResult": "ABANDON"}]}

    def update_auto_scaling_group(self, **request):
        if "DesiredCapacity" not in request:
            return
        self.desired = request["DesiredCapacity"]
        self.calls.append(f"size {self.desired}")
        if not self.desired:
            self.record = {**self.record, "state": "retired"}

    def put_parameter(self, **request):
        self.request = json.loads(request["Value"])
        self.calls.append("request")
        return {"Version": 1}

    def get_parameter(self, **request):
        if self.desired and "size 0" in self.calls and request["Name"] == Parameter.RECORD.of("orders"):
            self.record = next(self.new_cluster, self.record)
            if self.record["state"] == "existing":
                self.record = {"restored_at": self.requested_at} | self.record
            self.lifecycle = "InService" if self.record["state"] == "existing" else "Pending:Wait"
        stored = {Parameter.RECORD.of("orders"): self.record, Parameter.RESTORE.of("orders"): self.request}
        if not (value := stored.get(request["Name"])):
            raise LookupError
        if value is self.record:
            cluster_id = None if value["state"] in {"new", "restoring"} else "c1"
            value = {"generation": 1, "cluster_id": cluster_id, "group_arn": "arn", "members": []} | value
            value |= {"schema": 1, "token": "token", "created_at": 1}
            if value["state"] == "restoring":
                value["snapshot"] = {"key": BACKUP.key, "version": BACKUP.version, "requested_at": 1, "revision": 1}
        written_at = datetime.fromtimestamp(self.requested_at, UTC)
        return {"Parameter": {"Value": json.dumps(value), "Version": 1, "LastModifiedDate": written_at}}

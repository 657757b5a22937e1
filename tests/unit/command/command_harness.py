"""Runs the shipped command against the shipped controller and status, with the fakes of ``tests.world``.

Time passes only while the command sleeps. Then AWS, the hosts and the controller each take a step.
"""

import io
import json
from datetime import timedelta
from types import SimpleNamespace

from botocore.exceptions import ClientError

from etcd_aws.__main__ import main
from etcd_aws.client.deployment import STACK_TAG
from etcd_aws.client.functions import FunctionFailedError
from etcd_aws.errors import CommandError
from etcd_aws_cluster.api import backup_operations as operations
from etcd_aws_cluster.api.names import parameter_prefix, repair_name
from etcd_aws_cluster.api.payloads import SetupReport
from etcd_aws_cluster.api.snapshots import choose
from etcd_aws_cluster.api.stage import STOP_OBSTACLES
from etcd_aws_cluster.backup.unfenced import take_of_best_remaining
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.stored.record import RecordState
from etcd_aws_cluster.core.stored.stage import has_cluster
from etcd_aws_cluster.runtime.members import voter_endpoints
from etcd_aws_cluster.runtime.settings import FunctionSettings
from etcd_aws_cluster.status import function as status_function
from etcd_aws_cluster.status.lifecycle import obstacle_to_final_snapshot
from tests.support.operations import running, with_data

_STEP = timedelta(seconds=10)


class ParameterNotFoundError(ClientError, LookupError):
    """Like each of boto3's modelled exceptions, this one is a ClientError too."""


class CommandHarness:
    """The cluster ``etcd``, to which a client writes all the time. It stands in for boto3's session too.

    Attributes:
        session: What the command gets as its session.
        is_old_stack: Whether the functions respond like those of 0.4.0, whose controller cannot restore.
        snapshots: What the bucket lists, the oldest first.
        on_step: Is called before each step.
        setup: What the controller reports about users and DNS.
        inspection: What the backup function adds to each inspection.
    """

    region_name = "eu-west-1"
    exceptions = SimpleNamespace(ParameterNotFound=LookupError)

    def __init__(self, monkeypatch, capsys, size=3):
        self.world = with_data(size)
        self.session = self
        self.size = size
        self.is_old_stack = False
        self.stack_status = "CREATE_COMPLETE"
        self.group_tags = [
            {"Key": STACK_TAG, "Value": "arn"},
            {"Key": "aws:cloudformation:logical-id", "Value": "MembersGroupASGC8D656D4"},
        ]
        self.repair_steps = []
        self.snapshots = []
        self.on_step = lambda: None
        self.has_controller = True
        self.may_read_status = True
        self.setup = SetupReport(pending=[], problems=[])
        self.inspection = {}
        self.copy_lag_s = 0
        self.copy_missing_since = 0
        self.resizes = []
        self._capsys = capsys

        self.world.backups.on_stored = self._list
        self.clock = SimpleNamespace(monotonic=self.world.clock.monotonic, now=self.world.clock.now, sleep=self.step)
        monkeypatch.setattr("etcd_aws_cluster.runtime.members._ELECTION_S", 0)
        monkeypatch.setattr("etcd_aws.commands.status.describe_rollback", lambda *_: None)
        monkeypatch.setattr("etcd_aws.commands.status.describe_missing_recipients", lambda *_: None)
        monkeypatch.setattr("boto3.session.Session", lambda **_: self.session)

    @property
    def generation(self):
        return self.world.store.record.generation

    def describe_group(self):
        return self.describe_auto_scaling_groups(AutoScalingGroupNames=["etcd"])["AutoScalingGroups"][0]

    def run(self, line):
        """Return the command's exit code, and all that it has printed."""
        exit_code = main(line.split(), self.clock)
        printed = self._capsys.readouterr()
        return exit_code, printed.out + printed.err

    def step(self, _seconds=0):
        self.on_step()
        self.world.group.advance()
        self.world.let_hosts_act()
        if self.has_controller:
            self.world.run(run_s=12)
            self._report_setup()
        self.world.clock.advance(_STEP)

    def _report_setup(self):
        record = self.world.store.record
        if has_cluster(record) and not self.is_old_stack and self.world.store.setup(record.generation) != self.setup:
            self.world.store.write_setup(record.generation, self.setup)

    def at_step(self, number, action):
        """Call a function once, before the step with this number from now."""
        remaining = iter(range(number, -10_000, -1))
        self.on_step = lambda: action() if next(remaining) == 0 else None

    def back_up(self, key="hourly.db"):
        """Store a snapshot of the running cluster. Return its name and its data."""
        snapshot = self._take(key)
        return f"{key}@{snapshot['version']}", self.data_of(snapshot["version"])

    def data_of(self, name):
        """Return the data of the snapshot with this version or name."""
        version = name.rpartition("@")[2]
        version = next((s["version"] for s in self.snapshots if s["time"] == version), version)
        return self.world.backups.stored[version]

    def status(self):
        if not self.may_read_status:
            raise CommandError("AccessDeniedException")
        world = self.world
        view = status_function.observe(world.etcd, world.group, world.store, world.clock, world.policy)
        settings = FunctionSettings(
            cluster_name="etcd", parameter_prefix="", launch_hook_name="", terminate_hook_name="", policy=world.policy
        )
        status = status_function.add_setup(status_function.describe(view, settings), self.setup)
        if self.is_old_stack:
            del status["restore"]
        obstacle = obstacle_to_final_snapshot(view)
        return status | {"size": self.size, "size_zero": STOP_OBSTACLES.get(obstacle, ""), "size_zero_code": obstacle}

    # The backup function

    def _backup(self, event):  # noqa: PLR0911 - one for each operation
        newest_first = self.snapshots[::-1]
        match operations.parse(event):
            case operations.SelectRestorePoint(selection):
                if not newest_first:
                    raise FunctionFailedError("there is no snapshot of this cluster", "NoSuchSnapshotError")
                snapshot, _ = choose(newest_first, selection, lambda _: True)
                point = {"snapshot": snapshot, "time": snapshot["time"], "cluster": "", "revision": 0, "pieces": 0}
                has_quorum = any(status.is_linearizable for status in self._voters()[0])
                return point | {"notes": [], "doubts": [], "origin": "", "has_quorum": has_quorum}
            case operations.InspectSnapshot():
                return {"problem": "", "skipped": [], "has_corrupt_alarm": False, "revision": 9} | self.inspection
            case operations.TakeSnapshot(kind):
                try:
                    return self._take(f"{kind}.db")
                except (EtcdError, RuntimeError) as error:
                    raise CommandError(str(error)) from error
            case operations.ListWithOrigins() if not self.is_old_stack:
                return [snapshot | {"origin": ""} for snapshot in newest_first]
            case operations.NameBucket():
                return {"bucket": "backups"}
            case operations.MeasureCopyLag():
                return {"behind_s": self.copy_lag_s, "missing_since": self.copy_missing_since}
            case _:
                return newest_first

    def _voters(self):
        record = self.world.store.record
        voters = voter_endpoints(record, self.world.policy) if record.state is RecordState.EXISTING else {}
        return [self.world.etcd.read(endpoint) for endpoint in voters], voters

    def _take(self, key):
        return take_of_best_remaining(*self._voters(), lambda member: self.world.backups.take(member, key))

    def _list(self, snapshot):
        self.snapshots.append({name: snapshot[name] for name in ("time", "key", "version", "bytes")})

    # The repair function

    def _repair(self, step):
        self.repair_steps.append(step)
        return {
            "look": {"members": [], "is_full": False, "revision": 1},
            "free_space": {"finished": True},
            "usage": {"percent": 1, "is_whole": True, "prefixes": []},
            "history_usage": {"is_whole": True, "prefixes": []},
        }[step]

    # boto3

    def client(self, *_arguments, **_options):
        return self

    def __getattr__(self, operation):
        """Pass all other calls to Auto Scaling."""
        return getattr(self.world.group.api, operation)

    def get_paginator(self, operation):
        return SimpleNamespace(paginate=lambda **request: (getattr(self, operation)(**request) for _ in range(1)))

    def invoke(self, **request):
        event = json.loads(request["Payload"])
        if request["FunctionName"] == repair_name("etcd"):
            result = self._repair(*event)
        else:
            result = self._backup(event) if event else self.status()
        return {"Payload": io.BytesIO(json.dumps(result).encode())}

    def describe_stacks(self, **_request):
        if self.stack_status == "DELETE_IN_PROGRESS" and not running(self.world):
            self.stack_status = "DELETE_COMPLETE"
        return {"Stacks": [{"StackId": "arn", "StackStatus": self.stack_status, "EnableTerminationProtection": False}]}

    def list_stack_resources(self, **_request):
        return {"StackResourceSummaries": []}

    def delete_stack(self, **_request):
        self.stack_status = "DELETE_IN_PROGRESS"

    def describe_auto_scaling_groups(self, **request):
        (group,) = self.world.group.api.describe_auto_scaling_groups(**request)["AutoScalingGroups"]
        return {"AutoScalingGroups": [group | {"Tags": self.group_tags}]}

    def update_auto_scaling_group(self, **request):
        if "DesiredCapacity" in request:
            self.resizes.append(request["DesiredCapacity"])
            self.world.group.desired = request["DesiredCapacity"]

    def get_parameter(self, *, Name):  # noqa: N803 - boto3's
        name = Name.removeprefix(parameter_prefix("etcd"))
        (parameter,) = self.world.store.parameters.get_parameters(Names=[name])["Parameters"] or [None]
        if parameter is None:
            raise ParameterNotFoundError({"Error": {"Code": "ParameterNotFound", "Message": Name}}, "GetParameter")
        return {"Parameter": parameter}

    def get_parameter_history(self, **request):
        return {"Parameters": [self.get_parameter(**request)["Parameter"] | {"LastModifiedUser": "alice"}]}

    def put_parameter(self, *, Name, **request):  # noqa: N803 - boto3's
        self.world.store.parameters.now = self.world.clock.now()
        return self.world.store.parameters.put_parameter(Name=Name.removeprefix(parameter_prefix("etcd")), **request)


def lose(cluster, count):
    for instance_id in sorted(cluster.world.in_service())[:count]:
        cluster.world.group.lose(instance_id)
    cluster.world.let_hosts_act()

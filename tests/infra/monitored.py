"""A template's alarms, evaluated on what the shipped controller and backup function publish in simulated time.

The template decides which alarms exist, when the backup function runs, and when the cluster stops and starts.
"""

from __future__ import annotations

import functools
import inspect
import json
import re
from collections import defaultdict
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import Mock, patch

from etcd_aws_cluster.api.alarms import ALARMS
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.snapshots import DAILY, FINAL, HOURLY, OWNER
from etcd_aws_cluster.backup import function as backup_function
from etcd_aws_cluster.backup.inspection import Findings
from etcd_aws_cluster.backup.last_record import LastRecord
from etcd_aws_cluster.backup.restores import Restores
from etcd_aws_cluster.backup.schedule import Backoff
from etcd_aws_cluster.buckets.metadata import MEMBER, Owner, SnapshotInfo, metadata_of
from etcd_aws_cluster.buckets.snapshots import as_time
from etcd_aws_cluster.controller.function import reconcile
from etcd_aws_cluster.controller.reconcile import BackgroundTask
from etcd_aws_cluster.controller.tasks.etcd_age import EtcdAge
from etcd_aws_cluster.controller.tasks.image_age import ImageAge
from etcd_aws_cluster.controller.tasks.member_metrics import MetricsReader
from etcd_aws_cluster.controller.tasks.performance import Performance
from etcd_aws_cluster.controller.tasks.users import UserSync
from etcd_aws_cluster.core.errors import AwsError, ClusterError
from etcd_aws_cluster.core.metrics import CertificateEnds
from etcd_aws_cluster.runtime.telemetry import Telemetry, logger
from lab.local_aws.alarm_rules import ALARM, Alarm
from tests.fakes.fake_membership import FakeEtcd
from tests.fakes.fake_store import parse_record
from tests.support.templates import function, of_type, settings_of
from tests.world import InlineExecutor, World

DAY_S = 24 * 3600
RUN_S = 10.2
"""A little more than the shutdown margin. These hosts act at once, so a longer run would find nothing new."""
LONG_RUN_S = 18
"""Long enough for the controller to rule out a brief stall, and to replace an unresponsive member."""
FUNCTION_ARN = "arn:aws:lambda:eu-west-1:111122223333:function:backup"
_TOLERANCE_S = 30
"""A schedule counts as due this early, because a run of the controller shifts the clock by some seconds."""
_UNITS_MIN = {"minute": 1, "hour": 60, "day": 24 * 60}


class Monitored(ExitStack):
    """A cluster from the beginning of its first deployment. Faults change ``world``, or the attributes below.

    Attributes:
        read_member: Returns the status of the member at an endpoint.
        reported: Changes each member's status, given the time.
        counted: Changes each member's metrics, given the time.
        of_aws: The values of AWS's own metrics in each minute.
        fired: The alarms that have been in the state ALARM.
    """

    ETCD_VERSION = "3.5.29"

    def __init__(self, template, began: datetime, watched: str = "") -> None:
        super().__init__()
        self.template, self._watched = template, watched
        self.world = world = World(desired=0, version=self.ETCD_VERSION)
        world.clock.advance(timedelta(seconds=began.timestamp() - world.clock.now()))
        self.read_member = functools.partial(FakeEtcd.read, world.etcd)
        self.reported = lambda _now: {}
        self.counted = lambda _now: {}
        self.of_aws = {"Errors": 0}
        self.runs_controller = self.has_authentication = self.takes_snapshots = self.stores_changes = True
        self.runs_backups = True
        self.restore_problem, self.failed_verifications, self.replication = "", 0, "COMPLETED"
        self.run_s, self.newer_image = RUN_S, ""
        self.etcd_released_at = self.now
        self.points = defaultdict(list)
        self.alarms: dict[str, Alarm] = {}
        self.fired: set[str] = set()
        self._scaled_at = self.now
        self._schedules: list[list] = []
        self.owner = Owner("account/region/etcd")
        self._kept: dict[str, SnapshotInfo] = {}
        self._taken: list[SnapshotInfo] = []
        self._connect_controller()
        self._connect_backup_function()

    def deploy(self) -> None:
        """Create the parts in the stack's order, with pauses as long as on AWS."""
        for rule in of_type(self.template, "AWS::Events::Rule").values():
            rate = re.fullmatch(r"rate\((\d+) (\w+?)s?\)", rule["Properties"].get("ScheduleExpression", ""))
            if rate and "Backups" in json.dumps(target := rule["Properties"]["Targets"][0]):
                seconds = int(rate[1]) * _UNITS_MIN[rate[2]] * 60
                self._schedules.append([self.now + seconds, seconds, json.loads(target["Input"])])
        for each in of_type(self.template, "Custom::EtcdSnapshot").values():
            if "Create" in each["Properties"]["On"]:
                self._invoke(
                    {"RequestType": "Create", "LogicalResourceId": "", "ResourceProperties": each["Properties"]}
                )
        self.live(2)
        self.world.group.desired = 3
        self.live(3)
        self.world.write()
        self.alarms = self.make_alarms(self.now, self.points)

    def make_alarms(self, created_at, points) -> dict[str, Alarm]:
        """Return the watched alarm, or all."""
        found = of_type(self.template, "AWS::CloudWatch::Alarm").items()
        named = {re.sub(r"^Monitoring(\w+?)[0-9A-F]{8}$", r"\1", name): each["Properties"] for name, each in found}
        return {
            name: Alarm(properties, created_at, lambda metric: points[metric["MetricName"]])
            for name, properties in named.items()
            if self._watched in {"", name}
        }

    @property
    def now(self) -> float:
        return self.world.clock.now()

    def last_values(self) -> dict[str, list[float]]:
        """Return the last values of the watched alarm's metric, for messages."""
        name = ALARMS[self._watched].condition.metric
        return {name: [value for _, value in self.points[name][-20:]]}

    def live(self, minutes: int) -> None:
        """Let time pass minute by minute."""
        for _ in range(minutes):
            self._step(60)

    def skip(self, hours: int) -> None:
        """Let time pass hour by hour. Everything runs at most once an hour, so only hourly alarms are evaluated."""
        for _ in range(hours):
            self._step(3600)

    def _step(self, seconds: int) -> None:
        began = round(self.now)
        self._run_everything(until=self.now + _TOLERANCE_S)
        self.world.clock.advance(timedelta(seconds=began + seconds - self.now))
        for name, alarm in self.alarms.items():
            if (seconds == 60 or alarm.is_hourly) and alarm.evaluate(self.now) == ALARM:
                self.fired.add(name)

    def _run_everything(self, *, until: float) -> None:
        """Let AWS and the hosts act, and run the controller. Run each schedule once that is due by ``until``."""
        world = self.world
        self._scale()
        world.group.advance()
        world.let_hosts_act()
        if self.runs_controller:
            reconcile(SimpleNamespace(run=self._run, telemetry=world.telemetry), float)
        for version in world.backups.stored.keys() - {each.snapshot["version"] for each in self._taken}:
            final = {"time": as_time(self.now), "key": FINAL, "version": version, "bytes": 10**6}
            self._taken.append(SnapshotInfo(final, {}, self.replication))
        for schedule in self._schedules:
            if self.runs_backups and schedule[0] <= until:
                # The runs that a long step skips stay due, so the next step begins with one.
                while schedule[0] <= self.now + _TOLERANCE_S:
                    schedule[0] += schedule[1]
                self._invoke(schedule[2])
        for name, value in self.of_aws.items():
            self._publish(name, value)

    def _scale(self) -> None:
        """Run the scheduled actions that have become due. The tests' working hours are in UTC."""
        for action in of_type(self.template, "AWS::AutoScaling::ScheduledAction").values():
            minute, hour, _, _, days = action["Properties"]["Recurrence"].split()
            today = datetime.fromtimestamp(self.now, UTC)
            due = today.replace(hour=int(hour), minute=int(minute), second=0).timestamp()
            if self._scaled_at < due <= self.now and (days == "*" or today.strftime("%w") in days):
                self.world.group.desired = action["Properties"]["DesiredCapacity"]
        self._scaled_at = self.now

    def _publish(self, metric: str, value: float) -> None:
        self.points[str(metric)].append((self.now + 1, float(value)))  # not at a period's limit

    def _patch(self, name: str, value: object) -> None:
        self.enter_context(patch(f"etcd_aws_cluster.{name}", value))

    # The controller

    def _connect_controller(self) -> None:
        world, etcd = self.world, self.world.etcd
        self.callback(logger.setLevel, logger.log_level)
        logger.setLevel("CRITICAL")
        self._patch("runtime.telemetry.publish", self._publish)
        self._patch("runtime.telemetry.metrics", Mock())
        world.telemetry = Telemetry("etcd", settings_of(self.template).published_metrics)
        # Both would take half of the time.
        self._patch("core.stored.record.ClusterRecord.from_json", parse_record)
        world.check_promises = lambda: None
        world.certificates = CertificateEnds(cas=self.now + 3650 * DAY_S)

        def read(endpoint):
            found = self.read_member(endpoint)
            usual = {"database_bytes": 10**6, "certificate_ends_at": self.now + 6 * DAY_S}
            usual["alarms"] = frozenset(etcd.alarms)
            return replace(found, **usual | self.reported(self.now)) if found.cluster_id else found

        def read_metrics(endpoint):
            return replace(FakeEtcd.read_metrics(etcd, endpoint), **self.counted(self.now))

        etcd.read, etcd.read_metrics = read, read_metrics
        etcd.users_revision = lambda _endpoint: int(self.has_authentication)
        unused = {"clients": tuple, "password": str, "as_root": None}
        users = UserSync(etcd=etcd, clock=world.clock, telemetry=world.telemetry, auth=True, **unused)
        users._apply = lambda _api, _takes_over: True
        self.performance = Performance(world.telemetry, lambda _instance_type: 4 * 1024**3)
        readers = [self.performance.measure, world.compare_hashes, self.performance.measure_memory]
        metrics_reader = MetricsReader(readers)
        world.background_tasks = [
            BackgroundTask("metrics", metrics_reader.run, run_blind=metrics_reader.run),
            BackgroundTask("users", users.run, run_blind=users.measure),
            BackgroundTask("image age", ImageAge(world.telemetry, self._image).run),
            BackgroundTask("etcd age", EtcdAge(world.telemetry, lambda: self.etcd_released_at).run),
        ]

    def _image(self, _instances):
        return {"id": "ami-1", "created_at": as_time(self.now - 61 * DAY_S), "newer": self.newer_image}

    def _run(self, _time_left):
        world = self.world
        report = world.run(run_s=self.run_s)
        if report is None:
            raise AwsError("AWS calls have failed")

        world.store.parameters.now = self.now
        with suppress(AwsError):
            world.store.note_run(world.process_memory.for_next_process())
        return report

    # The backup function. This object is its bucket and its inspector.

    def _connect_backup_function(self) -> None:
        world, clock = self.world, SimpleNamespace(time=lambda: self.now, monotonic=lambda: self.now)
        etcd = type("Client", (nullcontext,), {"__getattr__": lambda _, name: getattr(world.etcd, name)})()
        copy = function(self.template, Handler.BACKUP)["Environment"]["Variables"].get("BACKUP_COPY", "")
        settings = replace(settings_of(self.template, Handler.BACKUP), policy=world.policy, backup_copy=copy)
        connections = SimpleNamespace(etcd=etcd, store=world.store, group=world.group, users=None)
        world.group.is_older_template = Mock()
        self._connect_storage(settings, connections, clock)
        for name, value in {
            "backup.function.publish": self._publish,
            "backup.last_record.LAST_RECORD": LastRecord(),
            "backup.last_record.time": clock,
            "backup.schedule.BACKOFF": Backoff(),
            "backup.function.time": clock,
            "backup.schedule.time": clock,
            "backup.source.time": clock,
            "backup.source.get_lambda_metadata": lambda: SimpleNamespace(availability_zone_id=""),
            "runtime.members.ThreadPoolExecutor": InlineExecutor,
            "aws.custom_resource.respond": Mock(),
        }.items():
            self._patch(name, value)

    def _connect_storage(self, settings, connections, _clock) -> None:
        parts = Restores(self, SimpleNamespace(for_restore_test=lambda: None), self), "the bucket of changes"
        self._patch("backup.function._connect", lambda: (settings, None, connections))
        self._patch("backup.function._build", lambda *_, **__: parts)
        self._patch("backup.function.capture", lambda *_, **__: self.stores_changes)
        self._patch("backup.function.verify", lambda *_: {"doubts": self.failed_verifications})

    def _invoke(self, event) -> None:
        context = SimpleNamespace(
            get_remaining_time_in_millis=lambda: 900_000, invoked_function_arn=FUNCTION_ARN, memory_limit_in_mb=2048
        )
        with suppress(ClusterError):  # the invocation fails
            inspect.unwrap(backup_function.handle)(event, context)

    def take(self, etcd, member, key):
        if not self.takes_snapshots:
            raise AwsError("PutObject failed")
        snapshot = {"time": as_time(self.now), "key": key, "version": "scheduled", "bytes": 10**6}
        metadata = {**metadata_of(etcd, member), MEMBER: f"{member.member_id:x}", OWNER: self.owner.name}
        self._kept[key] = SnapshotInfo(snapshot, metadata, self.replication if key in self.copies else "")
        self._taken.append(self._kept[key])
        return snapshot

    def newest(self, keys=(HOURLY, DAILY)):
        return {key: info for key, info in self._kept.items() if key in keys}

    def own(self):
        return reversed(self._taken)

    def stored(self, _snapshot):
        return Findings(problem=self.restore_problem, keys=1)

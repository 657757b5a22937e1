"""A cluster that runs for months: ``MonitoredCluster`` with the shipped backups and CA, and with AWS's delays.

Around an incident, time passes minute by minute. Between incidents it passes in *quiet steps* of some hours, in which
everything runs once, and the published values stand for the rest of the step.
"""

import tempfile
from bisect import bisect_left
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from functools import partial
from types import SimpleNamespace

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.aws.images import oldest_image
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.inspection import Findings
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.buckets.metadata import Owner, owner_name
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket, as_time
from etcd_aws_cluster.certificates.ca import CaGeneration, Subject, new_key
from etcd_aws_cluster.core.errors import SnapshotError
from etcd_aws_cluster.core.metrics import CertificateEnds
from etcd_aws_cluster.snapshot.mvcc import Database
from lab.local_aws.alarm_rules import ALARM
from tests.fakes.expiring_buckets import ExpiringBuckets
from tests.infra.monitored import DAY_S, FUNCTION_ARN, LONG_RUN_S, RUN_S, MonitoredCluster
from tests.support.templates import properties_of

from .etcd_data import EtcdData
from .report import Firing, Inventory, YearReport

HOUR_S = 3600
REBALANCE_S = 600
_QUIET_STEP_S = 12 * HOUR_S
_MAX_ALARM_WINDOW_MIN = 70
"""No alarm that is evaluated each minute reads older data."""
_BOOT_S = (120, 300)
"""The range of times from a launch until the new member has caught up."""
_FIRST_DATABASE_BYTES = 10 * 10**6
_GROWTH_BYTES_PER_DAY = 3 * 10**6


class LongRunningCluster(MonitoredCluster):
    """A cluster from its first deployment on, with a client that writes in each step.

    Attributes:
        cause: What is happening now, for the report.
        firing: The alarms that are on.
        images: When each machine image was published, the oldest first.
        can_reach_aws: Whether hosts can read the record, and get certificates.
    """

    ETCD_VERSION = "3.7.4"

    def __init__(self, template, settings, began, random) -> None:
        super().__init__(template, began)
        self.settings = settings
        self.report = YearReport()
        self.cause = "the first deployment"
        self.firing: dict[str, Firing] = {}
        self.images = {"ami-1": self.now - 10 * DAY_S}
        self.can_reach_aws = True
        self._began = self.now
        self._random = random
        self._ca = CaGeneration.new(settings.cluster_name, 1, now=self.now)
        self._member_key = new_key().public_key()
        self._renew_certificates()
        self.world.certificates = CertificateEnds(cas=self._ca.certificate.not_valid_after_utc.timestamp())
        self.status_overrides = self._member_status

        self.deploy()
        assert self.world.is_as_desired(), "the cluster has not formed"
        self._slow_down_aws()

    @property
    def day(self) -> float:
        return (self.now - self._began) / DAY_S

    @property
    def newest_image(self) -> str:
        return list(self.images)[-1]

    # Time

    def wait_until(self, time: float) -> None:
        """Let quiet time pass."""
        self.cause = "time has passed"
        while (minutes := int(time - self.now) // 60) > 0:
            self._step(min(minutes * 60, _QUIET_STEP_S))

    def settle(self, *, then_min: int) -> None:
        """Wait until the group has only its desired members, and then some more minutes for the alarms."""
        for _ in range(4 * 60):
            self.run_minutes(1)
            if self.world.group.is_steady and self.world.is_as_desired():
                self.run_minutes(then_min)
                self.try_restore()
                return
        raise AssertionError(f"the cluster has not recovered from {self.cause} on day {self.day:.0f}")

    def _step(self, seconds: int) -> None:
        began = round(self.now)
        if self.world.in_service() and not self.world.write():
            self.report.rejected_writes += 1
        if self.can_reach_aws and self.now >= self._renewed_at + HOUR_S:
            self._renew_certificates()

        record = self.world.store.record
        has_unresponsive_member = record and record.unresponsive_since
        self.run_s = LONG_RUN_S if has_unresponsive_member else RUN_S
        self._run_everything(until=began + seconds - 30)
        if self.alarms:  # the first deployment is over
            self._measure()
        self.world.clock.advance(timedelta(seconds=began + seconds - self.now))
        self._repeat_values(began)

        self._evaluate_alarms()
        if self.now // DAY_S != began // DAY_S:
            self._end_day()

    def _repeat_values(self, step_began: float) -> None:
        """Fill the end of a quiet step with the values from its beginning, so that all alarms can be evaluated."""
        minutes = min(_MAX_ALARM_WINDOW_MIN, round(self.now - step_began) // 60 - 1)
        times = [self.now - 60 * minute + 1 for minute in range(minutes, 0, -1)]
        for points in self.points.values():
            if points and points[-1][0] >= step_began:
                _, value = points[-1]
                points.extend([(time, value) for time in times])

    def _end_day(self) -> None:
        self._s3.expire()
        self.report.inventories.append(self._inventory())
        for points in self.points.values():
            del points[: bisect_left(points, (self.now - 5 * DAY_S,))]  # no alarm reads these

    # Measurements

    def _evaluate_alarms(self) -> None:
        for name, alarm in self.alarms.items():
            is_on = alarm.evaluate(self.now) == ALARM
            if is_on and name not in self.firing:
                self.firing[name] = Firing(name, self.cause, self.day)
                self.report.firings.append(self.firing[name])
            elif not is_on and name in self.firing:
                self.firing.pop(name).ended_day = self.day

    def _measure(self) -> None:
        report = self.report
        complete_until = self._began
        with suppress(SnapshotError):  # there is no backup
            complete_until = self._restore_points().select({}).complete_until
        # The next backup is a minute away, also in a quiet step.
        report.longest_gap_s = max(report.longest_gap_s, self.now + 60 - complete_until)

        if latencies := self.points[Metric.WAL_SYNC_LATENCY]:
            report.slowest_sync_ms = max(report.slowest_sync_ms, latencies[-1][1])

    def try_restore(self) -> None:
        """Assemble the snapshot that ``etcd-aws restore`` would use, and compare it and etcd with what was written."""
        points = self._restore_points()
        with tempfile.TemporaryFile() as file:
            points.write(points.select({}), file)
            restored_writes = Database(file).revision - 1

        report = self.report
        written = self.world.written
        report.writes = len(written)
        report.lost_writes = len(written - self.world.data())
        report.unrestorable_writes = max(report.unrestorable_writes, len(written) - restored_writes)

    def _inventory(self) -> Inventory:
        objects = []
        for versions_by_key in self._s3.versions.values():
            for versions in versions_by_key.values():
                objects += versions

        parameters = self.world.store.parameters
        return Inventory(
            objects=len(objects),
            oldest_object_days=round(max(map(self._s3.age_days, objects), default=0), 1),
            parameters=len(parameters),
            parameter_bytes=sum(map(len, parameters.values())),
            instances=sum(instance.state != "terminated" for instance in self.world.group.instances.values()),
        )

    # AWS and the hosts

    def _slow_down_aws(self) -> None:
        world = self.world
        group = world.group
        group.api.update_auto_scaling_group(AutoScalingGroupName=group.name, TerminationPolicies=["NewestInstance"])
        group.pace.launch_s = 15
        group.pace.terminate_s = 30
        group.pace.health_check_s = 60
        group.pace.health_data_s = 90
        group.pace.rebalance_s = REBALANCE_S

        boot_at_once = world.boot
        booted_at = {}

        def boot(instance_id, record):
            if instance_id not in booted_at:
                booted_at[instance_id] = group.instances[instance_id].launched_at + self._random.randint(*_BOOT_S)
            if self.can_reach_aws and self.now >= booted_at[instance_id]:
                boot_at_once(instance_id, record)

        world.boot = boot

    def _renew_certificates(self) -> None:
        lifetime = timedelta(hours=self.settings.certificate_hours)
        certificate = self._ca.issue(Subject("member"), self._member_key, valid_for=lifetime, now=self.now)
        self._certificate_ends_at = certificate.not_valid_after_utc.timestamp()
        self._renewed_at = self.now

    def _member_status(self, _now):
        return {
            "database_bytes": int(_FIRST_DATABASE_BYTES + self.day * _GROWTH_BYTES_PER_DAY),
            "certificate_ends_at": self._certificate_ends_at,
        }

    def _image(self, instances):
        running = [{"ImageId": image} for image in self.world.group.images()]
        published = [{"ImageId": image, "CreationDate": as_time(time)} for image, time in self.images.items()]
        ec2 = SimpleNamespace(
            describe_instances=lambda **_: {"Reservations": [{"Instances": running}]},
            describe_images=lambda **_: {"Images": published},
        )
        ssm = SimpleNamespace(get_parameters=lambda **_: {"Parameters": [{"Value": self.newest_image}]})
        return oldest_image(ec2, ssm, instances, "newest")

    # The backup function

    def _connect_storage(self, settings, connections, clock) -> None:
        buckets = {}
        for logical_id, properties in properties_of(self.template, "AWS::S3::Bucket").items():
            if logical_id.startswith("Backups"):
                name = "changes" if "Changes" in logical_id else "snapshots"
                buckets[name] = properties
        self._s3 = ExpiringBuckets(self.world.clock, buckets)

        changes_bucket = "changes" if "changes" in buckets else ""
        self._changes = ChangeBucket(self._s3, changes_bucket) if changes_bucket else None
        settings = replace(settings, backup_bucket="snapshots", changes_bucket=changes_bucket)

        data = EtcdData(self.world.etcd)
        self.world.etcd.snapshot = data.snapshot
        self.world.etcd.call = data.call
        self._patch("backup.continuous.capture.watch", data.watch)
        self._patch("backup.function._connect", lambda: (settings, self._s3, connections))
        self._patch("backup.function.Inspector", _FileInspector)
        for module in ("buckets.snapshots", "backup.continuous.capture", "backup.continuous.verify"):
            self._patch(f"{module}.time", clock)

    def _restore_points(self) -> RestorePoints:
        name = owner_name(FUNCTION_ARN, self.settings.cluster_name)
        owner = Owner(name, has_own_bucket=True, record=lambda: self.world.store.record)
        return RestorePoints(SnapshotBucket(self._s3, "snapshots", owner), self._changes)

    def take_manual_snapshot(self) -> None:
        """Take the snapshot that precedes a deployment."""
        self._invoke({"take": "manual"})


class _FileInspector:
    """Reads a snapshot's keys, where the shipped inspector also starts etcd on it."""

    def __init__(self, *, backups, **_others) -> None:
        self._backups = backups

    def stored(self, snapshot):
        return self.written(partial(self._backups.download, snapshot))

    def written(self, write):
        with tempfile.TemporaryFile() as file:
            write(file)
            return Findings(keys=len(Database(file).state()))

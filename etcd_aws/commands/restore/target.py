"""Access to the cluster that is restored. Both restore procedures use it."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from boto3.session import Session

from etcd_aws_cluster.api.payloads import Status
from etcd_aws_cluster.api.record_summary import RecordSummary
from etcd_aws_cluster.api.restore import Phase

from ...client.functions import status_reader
from ...client.group import describe_group, termination_blockers
from ...client.health import status_hint
from ...client.pause import current_pause
from ...client.progress import Progress
from ...client.ready import Readiness, setup_gaps
from ...client.record import read_record
from ...clock import Clock
from ...console import say
from ...errors import CommandError


class Size(NamedTuple):
    """The capacity of an Auto Scaling group."""

    minimum: int
    desired: int


class Target:
    """One cluster, with its group and its parameters."""

    def __init__(self, session: Session, name: str, say: Callable[[str], object], clock: Clock) -> None:
        self.name = name
        self.say = say
        self.clock = clock
        self.ssm = session.client("ssm")
        self.read_status = status_reader(session, name, clock)
        self.progress = Progress(self.read_status, say, clock)
        self._autoscaling = session.client("autoscaling")

    def group(self) -> Mapping[str, Any]:
        """Return the group as AWS describes it."""
        return describe_group(self._autoscaling, self.name)

    def record(self) -> RecordSummary | None:
        """Return the controller's record; None if no cluster has begun to form."""
        return read_record(self.ssm, self.name)

    def record_and_unrecorded_instances(self) -> tuple[RecordSummary | None, list[str]]:
        """Return the record, and the instances that are in service although the record has no cluster."""
        # Read the group first. Otherwise the instances of a cluster that forms between the reads would look unrecorded.
        group = self.group()
        record = self.record()
        if record and record.has_cluster:
            return record, []

        serving = {
            instance["InstanceId"] for instance in group["Instances"] if instance["LifecycleState"] == "InService"
        }
        restore = record.restore_progress if record else None
        if record and record.is_retired and restore and restore.phase is Phase.REPLACING:
            # A restore has ended the old cluster, and the controller is about to terminate the old instances. The
            # record lists those with a member in ``instances``, and those without a member in ``strays``.
            serving -= {*record.instances, *restore.strays}
        return record, sorted(serving)

    def resize(self, size: Size) -> None:
        """Set the group's size."""
        self._autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=self.name, MinSize=size.minimum, DesiredCapacity=size.desired
        )

    def size_to_start_with(self, status: Status | None) -> Size:
        """Return the size that ``etcd-aws start`` would give a stopped cluster."""
        size = status.get("size") if status else None
        if not size:
            raise CommandError(
                f"nothing was changed, because the size of {self.name} is unknown. "
                f"Start it first: etcd-aws start {self.name} --size 3"
            )
        return Size(size, size)

    def require_not_paused(self) -> None:
        """Raise an error if the controller is paused."""
        if pause := current_pause(self.ssm, self.name, self.clock):
            raise CommandError(f"{self.name} is {pause}. To restore, first end the pause: etcd-aws resume {self.name}")

    def require_replaceable_instances(self) -> None:
        """Raise an error if Auto Scaling would be unable to replace all instances."""
        obstacles = "\n".join(termination_blockers(self.group()))
        if obstacles:
            raise CommandError(
                f"nothing was changed, because Auto Scaling cannot replace these instances:\n{obstacles}\n"
                "An instance may have newer data than the snapshots, so read docs/restore.md before you terminate it"
            )

    def require_same_cluster(self, earlier_record: RecordSummary | None) -> None:
        """Raise an error if another cluster has formed since ``earlier_record`` was read."""
        record = self.record()
        if _formed_generation(record) != _formed_generation(earlier_record):
            raise CommandError(
                "nothing was changed, because another restore, or a stop and start, has replaced the cluster "
                "meanwhile. To replace the new cluster, run this command again"
            )

    def wait_until_usable(self, size: int, check: Callable[[Status], None]) -> Status:
        """Wait until the restored cluster accepts writes and has its users and DNS records. Return its status.

        Args:
            check: Is called with each status that is read, and raises an error to end the wait.

        Raises:
            CommandError: The cluster has not become usable. The message names what is missing.
        """
        readiness = Readiness(self.progress, self.group, self.read_status, check)
        status = readiness.wait_for_members(size)
        gaps = setup_gaps(status)
        if gaps:
            missing = "".join(f"\n  {gap}" for gap in gaps)
            raise CommandError(
                f"the data is restored, but the cluster is not ready:{missing}\n{status_hint(self.name)}"
            )

        readiness.wait_for_instances(size)
        return status

    def undo_instructions(self, replaced: str) -> str:
        """Return how to get back the data that a restore has replaced, given the name of its final snapshot."""
        if replaced:
            return f"To go back to the data from before this restore: etcd-aws restore {self.name} {replaced}"
        return f"To restore another snapshot, choose one from: etcd-aws backup {self.name} --list"


@contextmanager
def on_interruption(consequence: str) -> Iterator[None]:
    """Print the consequence if the operator presses Ctrl-C inside the ``with`` block."""
    try:
        yield
    except KeyboardInterrupt:
        say(f"\n{consequence}", file=sys.stderr)
        raise


def _formed_generation(record: RecordSummary | None) -> int:
    """Return the number of the last attempt that has formed a cluster, or 0 if none has."""
    return record.formed_generation if record else 0

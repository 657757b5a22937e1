"""Watches the controller stop a cluster whose group has size 0.

The record shows the progress. If the operator may read the status too, a failure is noticed sooner.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from etcd_aws_cluster.api.payloads import Status
from etcd_aws_cluster.core.record import ClusterRecord
from etcd_aws_cluster.core.stage import current_attempt, is_retired

from ...clock import Clock
from ...errors import CommandError, TentativeError

STOPPED = "stopped"
_MAX_IDLE_S = 150
"""The controller runs at least once a minute. If it has not begun the final snapshot by then, it cannot."""
_MAX_SAVING_S = 20 * 60


class SnapshotFailedError(CommandError):
    """The controller has tried to take the final snapshot, and failed."""


class CannotFenceError(TentativeError):
    """The controller cannot take the final snapshot."""


def obstacle_to_fence(status: Status) -> str | None:
    """Return why the controller would not block writes and take a final snapshot now, or None if it would."""
    if status.get("paused"):
        return "the controller is paused"
    if "ControllerNotRunning" in status["alarms"]:
        return "the controller is not running"
    if status.get("discarded_until"):
        return "somebody has run etcd-aws discard"
    if status["plan"]["reason"] == "QUORUM_LOST":
        return "the cluster has no quorum"
    # size_zero is the reason not to scale the group to 0. It is empty if there is none, and old stacks omit it.
    return status.get("size_zero", "the stack's release is too old to take a final snapshot") or None


def _has_failed(status: Status) -> bool:
    """Whether an attempt at the final snapshot has failed."""
    plan = status["plan"]
    # The controller begins each attempt by publishing its record. Only a retry has a detail: the previous failure.
    is_beginning_attempt = plan["reason"] == "SAVING_DATA" and plan["action"] == "PublishRecord"
    is_retrying = is_beginning_attempt and bool(plan["detail"])
    return is_retrying or "DataNotSaved" in status["alarms"]


class StopWatch:
    """Tracks the progress of one stop, and notices when the controller fails or stalls.

    Args:
        read_status: Returns None if the operator may not read the status.

    Attributes:
        record: The record at the latest poll.
    """

    def __init__(
        self,
        read_record: Callable[[], ClusterRecord | None],
        read_group: Callable[[], Mapping[str, Any]],
        read_status: Callable[[], Status | None],
        clock: Clock,
    ) -> None:
        self.record: ClusterRecord | None = None
        self._clock = clock
        self._read_record = read_record
        self._read_group = read_group
        self._read_status = read_status
        self._began = self._clock.monotonic()
        self._idle_since = self._began  # moves forward while the controller works on the final snapshot
        self._snapshot_attempts: set[int] = set()

    def describe(self) -> str:
        """Return the controller's current step, or ``STOPPED`` once the cluster has stopped.

        Raises:
            SnapshotFailedError, CannotFenceError: The cluster will not stop.
            CommandError: Somebody has cancelled the stop.
        """
        # The status of a cluster that has just stopped can report a lost quorum. Read the record second, so that it
        # already shows the stop whenever the status has that misleading report.
        status = self._read_status()
        record = self._read_record()
        self.record = record
        if self._read_group()["DesiredCapacity"]:
            raise TentativeError("nothing was deleted, because somebody has started or restored the cluster meanwhile")
        if record is None:
            raise CannotFenceError("its record of the cluster is missing")
        if is_retired(record):  # the controller has completed the stop
            return STOPPED

        if status and _has_failed(status):
            raise SnapshotFailedError(status["plan"]["detail"])
        obstacle = obstacle_to_fence(status) if status else None
        if obstacle:
            raise CannotFenceError(obstacle)

        self._check_attempts(record)
        return "taking the final snapshot" if current_attempt(record) else "waiting for the controller"

    def _check_attempts(self, record: ClusterRecord) -> None:
        """Raise an error if the controller has had to retry the final snapshot, or takes too long."""
        now = self._clock.monotonic()
        attempt_number = current_attempt(record)  # 0 unless the controller is taking the final snapshot
        if attempt_number:
            self._idle_since = now
            self._snapshot_attempts.add(attempt_number)

        if len(self._snapshot_attempts) > 1:
            raise SnapshotFailedError("the controller's first attempt to take the final snapshot has failed")
        if now - self._idle_since > _MAX_IDLE_S:
            raise CannotFenceError(f"the controller has not begun to stop the cluster within {_MAX_IDLE_S} s")
        if now - self._began > _MAX_SAVING_S:
            raise CannotFenceError(f"the snapshot has not finished within {_MAX_SAVING_S // 60} minutes")

"""The events that take several steps, such as a restore. Each runs in a thread, so that other faults go on."""

import contextlib
import json
import math
import re
import subprocess
import sys
import threading
import time
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final

from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.parameters import Parameter
from etcd_aws_cluster.core.facts.etcd_alarms import is_corruption
from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.etcd.wire import parse_status
from lab.control import ControlError
from lab.crashes import raise_if_crashed
from lab.history import Restore
from lab.kv import FAILURES, Kv
from lab.paths import ROOT, LabError
from lab.torture import claims
from lab.torture.deadline import MAX_STALL_S, Deadline
from lab.torture.faults import NEW_CLUSTER, Kind, Variant

if TYPE_CHECKING:
    from collections.abc import Callable

    from lab import Lab
    from lab.history import History
    from lab.torture.backups import Backups
    from lab.torture.faults import Applied
    from lab.torture.roster import Roster
    from lab.torture.schedule import Schedule

ERRORS: Final = (LabError, ControlError, ClientError, BotoCoreError, OSError)
OPERATED: Final = NEW_CLUSTER | {Kind.SCALED, Kind.STANDBY, Kind.PROTECTED, Kind.PAUSED, Kind.CORRUPTED}
_POLL_S: Final = 0.2
_RETRY_S: Final = 1.0
_RUNS_TO_COMPARE: Final = 3  # two runs of the controller must see the same compaction, and the next one records it
_BACK_S: Final = 2  # how far a restore to a time goes back
_INCOMPLETE_AFTER: Final = re.compile(r"will be lost\. (?:Writes after|.* before it began, at) (\S+) UTC")


class OperatorError(Exception):
    """An event could not be completed, although its failed steps were repeated."""


class Operator:
    """Does what a person or a schedule does to a cluster. Faults hit its AWS calls too, so it repeats failed steps.

    Args:
        lab: the lab.
        roster: its instances.
        history: of the clients. The restores are added to it.
        backups: those of this seed.
        schedule: the faults and events of this seed.

    Attributes:
        transcript: each ``etcd-aws`` command with its output.
        false_claims: the errors of commands that what happened contradicts.
    """

    def __init__(self, lab: Lab, roster: Roster, history: History, backups: Backups, schedule: Schedule) -> None:
        self._lab = lab
        self._roster = roster
        self._history = history
        self._backups = backups
        self._size = schedule.size
        self._ahead_s = schedule.ahead_s
        self._has_resize = schedule.has(Kind.SCALED, Kind.STOPPED, Kind.STANDBY)
        self._group = {"AutoScalingGroupName": lab.state.cluster}
        self._is_stopped = False
        self._first_snapshot: dict[str, Any] = {}
        self._first_snapshot_at = 0.0
        self._resizing = threading.Lock()
        self._corrupting = threading.Lock()
        self._aborted = threading.Event()
        self._threads: list[threading.Thread] = []
        self._failures: list[str] = []
        self.transcript: list[str] = []
        self.false_claims: list[str] = []

    def prepare(self, *, compare: bool) -> None:
        """Take the snapshot that a restore can go back to.

        Args:
            compare: also wait until the controller has noted that all members have the same data. Only then does it
                replace a corrupt member automatically.
        """
        self._first_snapshot = self.take_snapshot("the first snapshot")
        self._first_snapshot_at = time.time()
        if compare:
            self._repeat("the comparison of the members", self._compare)

    def take_snapshot(self, description: str) -> dict[str, Any]:
        """Take a snapshot, and return the backup function's response."""
        return self._repeat(description, self._backups.take_snapshot)

    def pause(self) -> None:
        """Pause the controller."""
        self._repeat("the pause", lambda: self._command("pause", "--for", "1h", "--reason", "torture run"))

    def resume(self) -> None:
        """End the controller's pause."""
        self._repeat("the end of the pause", lambda: self._command("resume"))

    def start(self, applied: Applied) -> None:
        """Begin an event. If its first step is impossible, ``applied`` gets the reason."""
        steps = {
            Kind.SCALED: self._scale,
            Kind.STOPPED: self._stop,
            Kind.STANDBY: self._stand_by,
            Kind.PROTECTED: self._protect,
            Kind.PAUSED: self._pause,
            Kind.CORRUPTED: self._corrupt,
            Kind.RESTORED: self._restore,
            Kind.ALL_HOSTS_LOST: self._lose_all_hosts,
        }[applied.fault.kind]

        def run() -> None:
            try:
                steps(applied)
            except Exception as error:  # noqa: BLE001  # finish() reports it
                self._failures.append(f"{applied.fault.kind}: {type(error).__name__}: {error}")

        self._threads.append(threading.Thread(target=run, daemon=True))
        self._threads[-1].start()

    def finish(self) -> None:
        """Wait until all events are over.

        Raises:
            OperatorError: one could not be completed.
        """
        for thread in self._threads:
            thread.join()
        if self._failures:
            raise OperatorError("; ".join(self._failures))

    def abort(self) -> None:
        """End the events that are under way, without undoing them."""
        self._aborted.set()
        for thread in self._threads:
            thread.join()

    def restore(self, when: str) -> None:
        """Run the restore command until it succeeds, and judge the errors of the attempts before.

        Raises:
            OperatorError: it kept failing.
        """
        errors: list[tuple[str, int]] = []  # each with the number of requests after its attempt

        def attempt() -> None:
            earlier_requests = len(self._requests())
            try:
                self._command("restore", when, "--yes", "--force")
            except LabError as error:
                if self._blames_nobody(str(error)):
                    self.false_claims.append(f"nobody has interfered, but {error}")
                elif (requests := len(self._requests())) > earlier_requests:
                    errors.append((str(error), requests))
                if claims.blames_a_refresh(str(error)):
                    self._wait("the instance refresh to end", lambda: not self._lab.is_refreshing())
                raise

        self._repeat("the restore", attempt)

        # If no later attempt has made a request, then the failed attempt's request has restored the cluster.
        requests = len(self._requests())
        for error, requests_then in errors:
            if requests_then == requests and not claims.may_precede_success(error):
                self.false_claims.append(f"its restore has succeeded, but {error}")

    def _blames_nobody(self, output: str) -> bool:
        """Whether an error blames an interference that this seed does not have. No seed has two restores at once."""
        return not self._has_resize and (claims.blames_a_resize(output) or claims.blames_a_restore(output))

    # -- the group ----------------------------------------------------------------------------------------------------

    def _scale(self, applied: Applied) -> None:
        self._size = applied.fault.count
        self._resize()

    def _stop(self, applied: Applied) -> None:
        with self._corrupting:  # a corruption that is under way comes first
            self._is_stopped = True
            self._resize()
        if applied.fault.lasts_s:
            self._sleep(applied.fault.lasts_s)
        else:
            self._wait("all instances to terminate at size 0", lambda: self._is_empty() or self._do_data_differ())
        self._is_stopped = False
        self._resize()

    def _is_empty(self) -> bool:
        return all(self._roster.state(each) == "Terminated" for each in self._roster.all())

    def _do_data_differ(self) -> bool:
        """Whether etcd has found corruption. Then the instances are kept, and the runbook says to set the size back."""
        with Kv(self._lab.tls) as kv:
            for url in self._roster.urls():
                with contextlib.suppress(*FAILURES):
                    status = parse_status(kv.post(url, "/v3/maintenance/status", {}), MemberStatus(endpoint=url))
                    return any(map(is_corruption, status.alarms or ()))  # a stop's write fence is a CORRUPT alarm too
        return False

    def _resize(self) -> None:
        with self._resizing:
            size = 0 if self._is_stopped else self._size
            self._lab.autoscaling.set_desired_capacity(**self._group, DesiredCapacity=size)

    def _stand_by(self, applied: Applied) -> None:
        autoscaling, request = self._lab.autoscaling, {**self._group, "InstanceIds": applied.targets}
        lower = applied.fault.what == Variant.NOT_REPLACED
        if _begin(applied, lambda: autoscaling.enter_standby(**request, ShouldDecrementDesiredCapacity=lower)):
            self._sleep(applied.fault.lasts_s)
            self._repeat_on(applied.targets[0], "the end of the standby", lambda: autoscaling.exit_standby(**request))
            self._resize()  # the end of a standby raises the desired capacity

    def _protect(self, applied: Applied) -> None:
        def protect(*, on: bool) -> None:
            self._lab.autoscaling.set_instance_protection(
                **self._group, InstanceIds=applied.targets, ProtectedFromScaleIn=on
            )

        if _begin(applied, lambda: protect(on=True)):
            self._sleep(applied.fault.lasts_s)
            self._repeat_on(applied.targets[0], "the end of the protection", lambda: protect(on=False))

    def _pause(self, applied: Applied) -> None:
        self.pause()
        self._sleep(applied.fault.lasts_s)
        self.resume()

    # -- corruption ---------------------------------------------------------------------------------------------------

    def _compare(self) -> None:
        self._lab.run_now(MAX_STALL_S)
        self._compact()
        for _ in range(_RUNS_TO_COMPARE):
            self._lab.run_now(MAX_STALL_S)
        record = self._lab.record() or {}
        if set(record.get("same_data", {})) != {member["id"] for member in record["members"]}:
            raise LabError("the record does not say that all members have the same data")

    def _compact(self) -> None:
        """Do what etcd does once an hour. The members compare their data afterwards."""
        with Kv(self._lab.tls) as kv:
            for url in self._roster.urls():
                with contextlib.suppress(*FAILURES):
                    kv.post(url, "/v3/kv/compaction", {"revision": self._history.writes[-1].header.revision})
                    return

    def _corrupt(self, applied: Applied) -> None:
        """Change an acknowledged value on one member. Without a target, that is the member that backups read."""
        roster = self._roster
        with self._corrupting:
            source = self._first_snapshot["member"]
            applied.targets = applied.targets or [each for each in roster.present() if roster.url(each) == source]
            (target,) = applied.targets
            self._repeat("the corruption", lambda: self._change_value(target))
        if applied.fault.what == Variant.UNDETECTED:
            return

        def is_replaced() -> bool:
            self._compact()
            self._sleep(_RETRY_S)
            return target not in roster.present()

        self._wait(f"the corrupt member on {target} to be replaced", is_replaced)

    def _change_value(self, instance_id: str) -> None:
        write = self._history.writes[0]  # the reader has long moved on to later keys
        with contextlib.suppress(LabError):  # an earlier try may have changed it already
            self._lab.change_byte(instance_id, write.value.encode())
        with Kv(self._lab.tls) as kv:
            _, found = kv.get(self._roster.url(instance_id), write.key)
        if found is None or found.value == write.value:
            raise LabError(f"{instance_id} has {found} for {write.key}")

    # -- restores -----------------------------------------------------------------------------------------------------

    def _lose_all_hosts(self, applied: Applied) -> None:
        applied.targets = self._roster.present()
        for each in applied.targets:
            self._roster.lost(each)
            with contextlib.suppress(ControlError):  # it was terminated a moment ago
                self._lab.kill(each, ec2=applied.fault.what)
        self._restore(applied)

    def _restore(self, applied: Applied) -> None:
        when, until, revision = self._choose_restore_point(applied.fault.what)
        known, backed_up = len(self._requests()), self._backups.newest_before(until)
        self.restore(when)

        # A command that has failed is repeated, and may then make a second request.
        requests = self._requests()[known:]
        if not requests:
            raise OperatorError("the command succeeded without a restore request")

        offset = time.monotonic() - time.time()
        for request in requests:
            stated = datetime.fromisoformat(json.loads(request["Value"])["data_time"])
            self._history.restores.append(
                Restore(
                    requested_at=request["LastModifiedDate"].timestamp() + offset,
                    stated=stated.timestamp() + offset,
                    complete_until=self._complete_until(stated).timestamp() + offset,
                    revision=revision,
                    backed_up=backed_up + offset,
                )
            )

    def _complete_until(self, stated: datetime) -> datetime:
        """Return the time until which the command has promised all writes, for data of this time."""
        outputs = [output for output in self.transcript if f"the data of {stated:%Y-%m-%d %H:%M:%S} UTC" in output]
        warning = _INCOMPLETE_AFTER.search(outputs[-1]) if outputs else None
        if warning is None:
            return stated

        moment = datetime.fromisoformat(f"{stated:%Y-%m-%d}T{warning[1]}Z")
        return moment if moment <= stated else moment - timedelta(days=1)

    def _choose_restore_point(self, variant: str) -> tuple[str, float, int]:
        """Return the command's argument, the time up to which backups count, and the revision or 0."""
        if variant == Variant.SNAPSHOT:
            self._repeat("a later snapshot", self._backups.take_snapshot)
            # Not by its time: a scheduled snapshot may have the same second, and then the command refuses to guess.
            return "{key}@{version}".format(**self._first_snapshot), self._first_snapshot_at, 0
        if variant not in {Variant.TIME, Variant.REVISION}:
            return "latest", time.time(), 0
        self._repeat("changes that continue a snapshot", self._backups.store_changes)
        self._sleep(_RETRY_S)
        if variant == Variant.REVISION:  # the command fails until the changes reach this revision
            revision = max(write.header.revision for write in list(self._history.writes))
            return f"revision={revision}", time.time(), revision
        moment = math.ceil(time.time())
        self._sleep(_BACK_S)
        return datetime.fromtimestamp(moment, UTC).isoformat(), moment, 0

    def _requests(self) -> list[dict[str, Any]]:
        """All versions of the restore request, the oldest first."""
        ssm, name = self._lab.ssm, Parameter.RESTORE_REQUEST.of(self._lab.state.cluster)
        try:
            pages = list(ssm.get_paginator("get_parameter_history").paginate(Name=name))
        except ssm.exceptions.ParameterNotFound:
            return []
        return [version for page in pages for version in page["Parameters"]]

    # -- steps --------------------------------------------------------------------------------------------------------

    def _command(self, command: str, *options: str) -> None:
        """Run ``etcd-aws``. Unlike :meth:`Lab.etcd_aws`, end it if it takes too long: a restore waits long."""
        state = self._lab.state
        environment = {**self._lab.operator_environment(), "PYTHONUNBUFFERED": "1"}
        arguments = [sys.executable, "-m", "etcd_aws", command, state.cluster, *options]
        began = time.time()
        deadline = self._deadline()
        with subprocess.Popen(
            arguments, cwd=ROOT, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as process:
            output = None
            while output is None:
                if self._aborted.is_set() or deadline.overrun():
                    process.kill()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    output, _ = process.communicate(timeout=_POLL_S)
        said = f"etcd-aws {' '.join(arguments[3:])} ended with {process.returncode}:\n{output}"
        self.transcript.append(f"{datetime.fromtimestamp(began, UTC):%H:%M:%S.%f} {said}")
        raise_if_crashed(output)
        if process.returncode:
            raise LabError(said)

    def _repeat[T](self, what: str, step: Callable[[], T]) -> T:
        deadline = self._deadline()
        while True:
            try:
                return step()
            except ERRORS as error:
                if overrun := deadline.overrun():
                    raise OperatorError(f"{what} still fails after {overrun}: {error}") from error
            self._sleep(_RETRY_S)

    def _repeat_on(self, instance_id: str, what: str, step: Callable[[], object]) -> None:
        """Repeat a step until it succeeds, or another fault has terminated the instance."""
        self._repeat(what, lambda: self._roster.state(instance_id) == "Terminated" or step())

    def _wait(self, what: str, is_done: Callable[[], bool]) -> None:
        def poll() -> bool:
            self._sleep(_POLL_S)
            return is_done()

        self._deadline().wait_for(self._lab, poll, what)

    def _deadline(self) -> Deadline:
        return Deadline(self._roster, self._ahead_s)

    def _sleep(self, seconds: float) -> None:
        if self._aborted.wait(seconds):
            raise OperatorError("the seed has ended")


def _begin(applied: Applied, step: Callable[[], object]) -> bool:
    """Try the first step of an event. Another fault may have put its instance into a state that does not allow it."""
    try:
        step()
    except ClientError as error:
        applied.problem = str(error)
    return not applied.problem

"""One run of the controller: observe, plan, check and execute, until nothing is left to do or time is nearly up."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import timedelta
from typing import NamedTuple

from ..api.metrics import Metric
from ..core.errors import AwsError, GroupGoneError, RecordError
from ..core.facts.model import MemberStatus
from ..core.facts.policy import Policy
from ..core.invariants import check
from ..core.metrics import DEFAULT_QUOTA_BYTES, CertificateEnds, measure, measure_etcd
from ..core.observation.diagnosis import diagnose
from ..core.observation.leaving import is_any_voter_held
from ..core.observation.view import View
from ..core.planner import plan
from ..core.polling import PollIntervals
from ..core.ports import Clock, EtcdApi, InstanceGroup, RecordStore, SnapshotRequests
from ..core.rules.actions import Act, Decision, MarkUnhealthy, Reason
from ..runtime.observe import Observer
from ..runtime.process_memory import ProcessMemory
from ..runtime.telemetry import Telemetry
from .blindness import can_judge_cluster, is_tolerated
from .execute import MAX_ATTEMPTS, ActionExecutor
from .slow_failures import is_start_stuck, time_start, with_unrecorded_restarts
from .worst_health import WorstHealth

_MAX_PARALLEL_READS = 32
_HEARTBEAT_INTERVAL_S = 60
_BLIND_OBSERVATION_TIME = timedelta(seconds=20)
"""The time for reading etcd after AWS has failed. Members and the call for credentials may hang too."""
_SETUP_PAUSE = timedelta(milliseconds=500)
_OUTAGES = {
    Metric.QUORUM_LOST: "no quorum is confirmed, or most members keep restarting (QuorumLost)",
    Metric.NO_SPACE: "the database is full (NoSpace)",
    Metric.CORRUPT: "the members have different data (Corrupt)",
    Metric.DATA_NOT_SAVED: "the cluster is stopping, but its final snapshot failed (DataNotSaved)",
    Metric.RESTORE_STUCK: "a restore or a start has not finished in time (RestoreStuck)",
}


class BackgroundTask(NamedTuple):
    """Work that the controller does besides managing the members, such as updating DNS.

    A task that fails does not block membership changes. The next run tries it again.

    Attributes:
        run_blind: What the task does in a run that cannot read AWS. It may publish metrics, but must change nothing.
    """

    name: str
    run: Callable[[View], None]
    run_blind: Callable[[View], None] = lambda _: None


class RunReport(NamedTuple):
    """How a run ended.

    Attributes:
        error: A call that still failed at the end of the run, but did not stop the run.
    """

    decision: str
    reason: str
    detail: str
    steps: int
    error: str | None = None


@dataclass(frozen=True, kw_only=True)
class Reconciler:
    """Brings a cluster's membership in line with its Auto Scaling group.

    Attributes:
        background_tasks: Tasks that run after each read of AWS, and at the end of a run.
        is_setup_unfinished: Whether the background tasks need more time for a new cluster.
        quota_bytes: The quota of etcd's database, for members that do not report theirs.
        certificates: Returns when the controller's own certificates expire.
        process_memory: What earlier runs of this process have observed.
    """

    members: EtcdApi
    group: InstanceGroup
    store: RecordStore
    backups: SnapshotRequests
    clock: Clock
    policy: Policy
    telemetry: Telemetry
    poll_intervals: PollIntervals = field(default_factory=PollIntervals)
    background_tasks: Sequence[BackgroundTask] = ()
    is_setup_unfinished: Callable[[View], bool] = lambda _: False
    quota_bytes: int = DEFAULT_QUOTA_BYTES
    certificates: Callable[[], CertificateEnds] = CertificateEnds
    process_memory: ProcessMemory = field(default_factory=ProcessMemory)

    def run(self, time_left: Callable[[], float]) -> RunReport:
        """Work until nothing is left to do, or until ``time_left()`` (seconds) is down to the shutdown margin.

        Raises:
            GroupGoneError: There is nothing to manage.
            AwsError: AWS calls have failed several times in a row. The next run tries again.
            RecordError: The record in Parameter Store, or an earlier version of it, is invalid or out of date.
            InvariantViolationError: An action would have broken a safety rule. It was not carried out.
        """
        with ThreadPoolExecutor(max_workers=_MAX_PARALLEL_READS) as pool:
            observer = Observer(
                members=self.members,
                group=self.group,
                store=self.store,
                clock=self.clock,
                policy=self.policy,
                aws_max_age=self.poll_intervals.aws_cache_time,
                executor=pool,
                may_recount=True,  # it may make a member with a full database recount its free pages
                process_memory=self.process_memory,
            )
            executor = ActionExecutor(
                members=self.members,
                group=self.group,
                store=self.store,
                backups=self.backups,
                telemetry=self.telemetry,
                observer=observer,
            )

            log = _DecisionLog(self.telemetry)
            worst = WorstHealth()
            try:
                return self._loop(observer, executor, log, worst, time_left)
            except GroupGoneError:
                raise
            except Exception as error:
                if log.last_plan:
                    self._measure_failed_run(*log.last_plan, error, observer.memory.longest_wait_s, worst)
                elif isinstance(error, AwsError):
                    self._measure_blind_run(observer, time_left)
                raise
            finally:
                if observer.may_have_active_hooks:
                    self._send_heartbeats(time_left)  # even after an error, so that no hook times out

    def _loop(
        self,
        observer: Observer,
        executor: ActionExecutor,
        log: _DecisionLog,
        worst: WorstHealth,
        time_left: Callable[[], float],
    ) -> RunReport:
        """Observe, plan and act repeatedly, until nothing is left to do or there is no time for another step.

        Each step makes at most one change. A failed AWS call repeats the step. Between steps, the waiting lifecycle
        actions get heartbeats, and the last step records the metrics.
        """
        reason: Reason | None = None
        reason_since = self.clock.monotonic()  # since when the planner has been returning this reason
        last_heartbeats_at = reason_since
        steps = 0
        consecutive_failures = 0

        while True:
            step_began_at = self.clock.monotonic()
            try:
                view = observer.observe()
                # Run the tasks after each read of AWS, not after each of the far more frequent polls of etcd.
                if observer.is_fresh:
                    self._run_background_tasks(view)
                planned = plan(view, self.policy)
                worst.note(view, planned)
                time_start(view, self.process_memory, self.store)
                if planned.reason is not reason:
                    reason = planned.reason
                    reason_since = self.clock.monotonic()
                decision = _carry_out(view, planned, executor, log)
            except GroupGoneError:
                raise
            except AwsError as error:
                consecutive_failures += 1
                has_time = self._has_time_to_retry(step_began_at, time_left, is_blind=log.last_plan is None)
                if consecutive_failures == MAX_ATTEMPTS or not has_time:
                    raise
                self.telemetry.warning("AWS call failed, trying again", error, Metric.RECONCILE_ERRORS)
                # The failed call may have taken effect. Let the observer's cache expire, so that it reads AWS
                # again before the next action (INV-6).
                self.clock.sleep(self.poll_intervals.aws_cache_time.total_seconds())
                continue
            steps += 1
            consecutive_failures = 0

            pause = self.poll_intervals.after(view, self.policy, decision, self.clock.monotonic() - reason_since)
            if pause is None:  # the members need no further step in this run
                pause = self._continue_setup(view, time_left)
            # With slow members, the next step takes as long as this one, which can exceed the shutdown margin.
            spare_s = time_left() - (self.clock.monotonic() - step_began_at)
            if pause is None or spare_s <= (self.poll_intervals.shutdown_margin + pause).total_seconds():
                self._measure(view, decision, observer.memory.longest_wait_s, worst)
                self._run_background_tasks_if_time_allows(view, time_left)
                failed_call = _failed_call(decision, executor)
                return RunReport(type(decision).__name__, decision.reason.name, decision.detail, steps, failed_call)

            if self.clock.monotonic() - last_heartbeats_at >= _HEARTBEAT_INTERVAL_S:
                last_heartbeats_at = self.clock.monotonic()
                self._send_heartbeats(time_left)
            self.clock.sleep(pause.total_seconds())

    def _continue_setup(self, view: View, time_left: Callable[[], float]) -> timedelta | None:
        """Run the background tasks if a new cluster's users or DNS records are not set up yet.

        Return the pause before the next step, or None if the run can end.
        """
        is_out_of_time = time_left() <= self.poll_intervals.shutdown_margin.total_seconds()
        if is_out_of_time or not self.is_setup_unfinished(view):
            return None

        self._run_background_tasks(view)
        return _SETUP_PAUSE if self.is_setup_unfinished(view) else None

    def _has_time_to_retry(self, attempt_began_at: float, time_left: Callable[[], float], *, is_blind: bool) -> bool:
        """Whether a retry would finish before the shutdown margin if it took as long as the failed attempt."""
        attempt_s = self.clock.monotonic() - attempt_began_at
        reserved = self.poll_intervals.shutdown_margin + self.poll_intervals.aws_cache_time
        if is_blind:
            reserved += _BLIND_OBSERVATION_TIME
        return time_left() > reserved.total_seconds() + attempt_s

    def _run_background_tasks_if_time_allows(self, view: View, time_left: Callable[[], float]) -> None:
        if time_left() > self.poll_intervals.shutdown_margin.total_seconds():
            self._run_background_tasks(view)

    def _run_background_tasks(self, view: View, *, is_blind: bool = False) -> None:
        for task in self.background_tasks:
            run = task.run_blind if is_blind else task.run
            try:
                run(view)
            except Exception as error:  # noqa: BLE001 - not even a bug in a task may block membership changes
                self.telemetry.warning(f"{task.name} failed", error, Metric.BACKGROUND_TASK_ERRORS)

    def _send_heartbeats(self, time_left: Callable[[], float]) -> None:
        """Restart the timeout of every waiting lifecycle action, so that AWS never applies a hook's default result.

        If a call hangs until time is short, the remaining heartbeats are left to the next run.
        """
        try:
            waiting = self.group.lifecycle_actions()
        except AwsError as error:
            self.telemetry.warning("no heartbeats sent", error, Metric.RECONCILE_ERRORS)
            return

        for instance_id, transition in waiting:
            call_began_at = self.clock.monotonic()
            try:
                self.group.heartbeat(instance_id, transition)
            except AwsError as error:
                self.telemetry.warning("heartbeat not sent", error, Metric.RECONCILE_ERRORS)
                if time_left() <= self.clock.monotonic() - call_began_at:
                    return  # another call as slow as this one would outlast the function

    def _measure_failed_run(
        self, view: View, decision: Decision, error: Exception, waited_s: float, worst: WorstHealth
    ) -> None:
        """Record the metrics of the run's observations. The alarms need them most while a repair keeps failing."""
        self._measure(view, decision, waited_s, worst)
        if isinstance(error, AwsError | RecordError):  # any other error fails the function
            # The alarm to fire is ReconcileErrors, not ControllerNotRunning.
            self.telemetry.count(Metric.RUNS_COMPLETED)

    def _measure_blind_run(self, observer: Observer, time_left: Callable[[], float]) -> None:
        """Record the metrics that need only etcd. Hold back the alarm ControllerNotRunning if nobody has to act."""
        view = observer.observe_without_aws()
        if view is None:
            return

        if can_judge_cluster(view):
            view = with_unrecorded_restarts(view, self.process_memory)
            values = measure_etcd(view, diagnose(view), quota_bytes=self.quota_bytes, certificates=self.certificates())
            self._publish(values, current=values)
            if time_left() > self.poll_intervals.shutdown_margin.total_seconds():
                self._run_background_tasks(view, is_blind=True)

        if is_tolerated(view, self.process_memory, self.store, self.group):
            self.telemetry.gauge(Metric.TOLERATED_BLIND_RUNS, 1)

    def _measure(self, view: View, decision: Decision, waited_s: float, worst: WorstHealth) -> None:
        """Record the cluster's health metrics at the end of a run, and log any outage that still lasts.

        Args:
            waited_s: The longest time that a launching instance or a learner had been waiting during this run.
        """
        self.process_memory.observed_at = self.clock.now()
        self.process_memory.stall = diagnose(view).stall
        for error in view.group.errors:
            self.telemetry.warning(
                "the EC2 state or status checks of some instances cannot be read", error, Metric.RECONCILE_ERRORS
            )

        view = with_unrecorded_restarts(view, self.process_memory)
        values = measure(
            view,
            decision,
            quota_bytes=self.quota_bytes,
            certificates=self.certificates(),
            waited_s=waited_s,
            is_voter_held=is_any_voter_held(view, self.policy),
        )
        if is_start_stuck(view, self.process_memory):
            # A stack without backups has no alarm RestoreStuck.
            metric = Metric.RESTORE_STUCK if self.policy.has_backups else Metric.QUORUM_LOST
            values = {**values, metric: 1}
        self._publish(worst.combined_with(values), current=values)

    def _publish(self, values: Mapping[Metric, float], *, current: Mapping[Metric, float]) -> None:
        """Record a run's metrics, and log the outages that its ``current`` metrics show."""
        for metric, value in values.items():
            self.telemetry.gauge(metric, value)

        for metric, problem in _OUTAGES.items():
            if current.get(metric):
                self.telemetry.outage(problem)


def _carry_out(view: View, decision: Decision, executor: ActionExecutor, log: _DecisionLog) -> Decision:
    """Check and execute the decision's action, if it has one.

    Returns:
        The same decision, or one that explains why etcd did not make the change.
    """
    log.plan(view, decision)
    if not isinstance(decision, Act):
        return decision

    check(view, decision.action)
    outcome = executor.execute(view, decision.action) or decision  # execute returns None on success
    log.add(view, outcome)
    may_recur = decision.reason in {Reason.KEEPS_RESTARTING, Reason.FAILS_CLIENTS}
    if may_recur and isinstance(decision.action, MarkUnhealthy):
        executor.telemetry.replacement(decision.detail)
    return outcome


def _failed_call(last_decision: Decision, executor: ActionExecutor) -> str | None:
    """Return the error of a call that has not succeeded by the end of a run, or None if there is no such call."""
    if last_decision.reason is Reason.CHANGE_FAILED:
        return last_decision.detail
    return next(iter(executor.completion_errors.values()), None)


class _DecisionLog:
    """Logs the decisions of a run, but does not repeat them while the plan stays the same.

    Attributes:
        last_plan: The run's last observation, and what the planner decided on it.
    """

    def __init__(self, telemetry: Telemetry) -> None:
        self.last_plan: tuple[View, Decision] | None = None
        self._telemetry = telemetry
        self._logged: list[Decision] = []  # the current plan, followed by its outcomes

    def plan(self, view: View, decision: Decision) -> None:
        """Log the planner's decision, unless the planner made the same decision in the previous step."""
        self.last_plan = view, decision
        if self._logged and self._logged[0] == decision:
            return
        self._logged = []  # holds the current plan, followed by its outcomes
        self.add(view, decision)

    def add(self, view: View, decision: Decision) -> None:
        """Log a decision with the facts behind it, unless it has already been logged for the current plan."""
        if decision in self._logged:
            return
        self._logged.append(decision)

        facts: dict[str, object] = {}
        if isinstance(decision, Act):
            facts["action"] = type(decision.action).__name__
        record = view.stored.record
        facts["record"] = f"{record.state}, generation {record.generation}" if record else "none"
        facts["desired"] = view.group.desired
        facts["instances"] = {instance.instance_id: instance.lifecycle_raw for instance in view.group.instances}
        facts["members"] = {status.endpoint: _describe(status) for status in view.answering()}
        facts["errors"] = {status.endpoint: status.error for status in view.statuses if status.error}
        self._telemetry.decision(type(decision).__name__, decision.reason.name, decision.detail, **facts)


def _describe(status: MemberStatus) -> str:
    """Summarize a member for the log, as in ``<member ID> of <cluster ID>: leader, healthy``."""
    states = []
    if status.member_id is not None and status.leader_id == status.member_id:
        states.append("leader")
    if status.is_learner:
        states.append("learner")
    if status.is_linearizable:
        states.append("healthy")

    summary = ", ".join(states) or "unhealthy"
    return f"{status.member_id or 0:x} of {status.cluster_id or 0:x}: {summary}"

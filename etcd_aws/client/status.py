"""A cluster's status as the commands see it. Parsing fills in most of what the stacks of earlier releases omit."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

from boto3.session import Session
from botocore.config import Config

from etcd_aws_cluster.api import payloads
from etcd_aws_cluster.api.diagnosis import MemberState, Service
from etcd_aws_cluster.api.group_problems import GroupProblem, check_processes
from etcd_aws_cluster.api.loss import GONE_STATES
from etcd_aws_cluster.api.names import status_name
from etcd_aws_cluster.api.reasons import Reason
from etcd_aws_cluster.api.restore import Phase
from etcd_aws_cluster.api.snapshots import FINAL
from etcd_aws_cluster.api.stage import StageName, StopObstacle
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.observation.majorities import is_majority_unavailable

from ..clock import Clock
from .functions import Function

_SHORT_TIMEOUT_NO_RETRIES = Config(read_timeout=90, retries={"total_max_attempts": 1})
"""The status function runs for at most a minute."""
_DEFAULT_CLIENT_PORT = 2379
_OLD_HOSTS_CANNOT_RESTORE = "new instances could not restore the data (docs/attach.md#size-0)"
"""Stacks up to 0.5.0 report this obstacle only as a sentence."""
_TOO_OLD_TO_STOP = "its stack is too old to confirm that a stop keeps the data. Deploy the current release"


class DecisionKind(StrEnum):
    """What kind of decision the controller would make."""

    ACT = "Act"
    WAIT = "Wait"
    REFUSE = "Refuse"
    SETTLED = "Settled"


@dataclass(frozen=True, kw_only=True)
class Plan:
    """What the controller would do now. ``decision`` and ``reason`` are None if this command does not know the code."""

    decision: DecisionKind | None
    action: str | None
    reason: Reason | None
    because: str
    detail: str


@dataclass(frozen=True, kw_only=True)
class Status:
    """One observation of a cluster. None means that a value is unknown, or that there is none.

    Attributes:
        response: The function's response as it came, which ``-o json`` prints.
        start_began_at: Since when the group has wanted members although it has no cluster. None in stacks up to 0.7.0.
        has_failed_formation: Whether an attempt to form a cluster has ended without one, and none has formed since.
        failure_tolerance: How many more voters can fail. It is negative without a quorum.
        has_etcd_user: Whether the functions log in to etcd.
        can_leave_instances_behind: Whether a restore can finish before all old instances are terminated.
        lingering_instances: The old instances that a restore has left behind, and that are not terminated yet.
        alarms_in_cloudwatch: The ``alarms`` that CloudWatch has raised. All of them if the stack does not report that.
        recovered_at: When a lost cluster was recently restored automatically.
        resumed_at: When the cluster was recently restored or started.
        stop_obstacle: The code of ``stop_warning``.
        stop_warning: Why the group must not be scaled to 0.
        stop_refusal: Why a command must not scale the group to 0. That includes a stack that does not report obstacles.
        stop_error: Why the final snapshot of a stop has failed or is overdue.
        has_final_snapshot: Whether a stopped cluster will start from its final snapshot.
        skipped_checks: The checks that could not run on that snapshot.
        missing_record: What is left of a stopped cluster that has no record. None in stacks up to 0.8.0.
        missing_snapshot: The final snapshot that the next cluster needs, if it is gone. None in stacks up to 0.8.0.
        is_discarding: Whether ``etcd-aws discard`` is in effect, so that a stop would take no final snapshot.
        setup: What remains to be set up of users and DNS. None until the controller has reported on that.
    """

    response: payloads.Status
    cluster: str
    observed_at: str
    stack_version: str
    stage: StageName | None
    start_began_at: str | None
    has_failed_formation: bool
    plan: Plan
    pause: payloads.PauseReport | None

    is_healthy: bool
    accepts_writes: bool
    voters: float | None
    healthy_voters: float | None
    failure_tolerance: float | None
    instances: Sequence[payloads.InstanceRow]
    empty_retained_instances: Sequence[str]
    members: Sequence[payloads.MemberRow] | None
    group: payloads.GroupReport | None
    group_problems: Sequence[GroupProblem]
    hooks_error: str
    configured_size: int | None

    alarms: Sequence[str]
    alarms_in_cloudwatch: Sequence[str]
    alarms_error: str
    has_monitoring: bool
    etcd_alarms: Sequence[payloads.EtcdAlarmRow]
    last_run_at: str | None
    last_run_error: str | None
    log_group: str
    metrics: Mapping[str, float]
    quota_used_percent: float | None

    endpoint: str
    client_scheme: str
    client_port: int
    has_signer: bool
    has_etcd_user: bool
    authentication: payloads.Authentication
    password_clients: Sequence[str] | None
    setup: payloads.SetupReport | None

    backup: payloads.BackupReport | None
    continuous_backup: payloads.ContinuousBackupReport | None
    controller_can_restore: bool
    can_leave_instances_behind: bool
    lingering_instances: Sequence[str]
    restore: payloads.RestoreReport | None
    recovered_at: str | None
    restarting: Sequence[payloads.RestartingRow]
    restart_replacement: payloads.ReplacementReport | None
    failing: Sequence[payloads.FailingRow]
    fault_replacement: payloads.ReplacementReport | None
    leader_moves: Sequence[payloads.LeaderMoveReport]
    resumed_at: str | None

    stop_obstacle: StopObstacle | None
    stop_warning: str | None
    stop_refusal: str | None
    stop_error: str | None
    has_final_snapshot: bool
    skipped_checks: str
    missing_record: payloads.MissingRecordReport | None
    missing_snapshot: str | None
    is_discarding: bool | None

    image: payloads.ImageReport | None
    maintenance_window: payloads.WindowReport | None

    @property
    def is_controller_running(self) -> bool:
        """Whether the controller has run recently."""
        return "ControllerNotRunning" not in self.alarms

    @property
    def has_backups(self) -> bool:
        """Whether the stack has backups. True also if it is too old to report that."""
        return self.stop_obstacle is not StopObstacle.NO_BACKUPS

    @property
    def service(self) -> Service:
        """What the cluster's clients get."""
        return _service(self.response, self.members)

    @property
    def has_etcd_alarm(self) -> bool:
        """Whether etcd has raised an alarm. A write fence does not count."""
        return _has_etcd_alarm(self.response)

    @property
    def has_lost_quorum(self) -> bool:
        """Whether the controller finds that a running cluster has no quorum."""
        return self.plan.reason is Reason.QUORUM_LOST

    @property
    def next_start(self) -> str:
        """With which data a stopped cluster will start. Empty if it will start without data."""
        if self.missing_snapshot:
            return "its final snapshot is missing"
        if self.missing_record and not self.is_discarding:
            return "its record is missing"

        # The plan's detail has the S3 version instead of the name, because the command of 0.5.0 parses it.
        final_snapshot = self.response.get("final_snapshot")
        if final_snapshot and "name" in final_snapshot:
            return f"it will start from the snapshot {final_snapshot['name']}"
        return self.plan.detail

    @property
    def can_replace_forming_cluster(self) -> bool:
        """Whether a restore request stays valid if a cluster that was forming at its confirmation forms first."""
        return self.controller_can_restore and self.stack_version not in {"0.5.0", "0.6.0"}

    @property
    def is_restoring(self) -> bool:
        """Whether a restore is requested or running."""
        return self.restore is not None and self.restore["phase"] not in {Phase.DONE, Phase.FAILED}


def status_reader(session: Session, cluster: str, clock: Clock) -> Callable[[], Status]:
    """Return a callable that fetches the cluster's current status from the status function."""
    function = Function(session, status_name(cluster), clock, _SHORT_TIMEOUT_NO_RETRIES)
    return lambda: parse_status(function.query())


def parse_status(response: payloads.Status) -> Status:
    """Convert the response of any release's status function, and fill in what that release omits."""
    plan = _plan(response["plan"])
    final_snapshot = response.get("final_snapshot")
    return Status(
        response=response,
        cluster=response["cluster"],
        observed_at=response["observed_at"],
        stack_version=response.get("stack_version", "0.3.0 or earlier"),
        stage=_stage(response, plan),
        start_began_at=response.get("start_began_at"),
        has_failed_formation=response.get("formation_failed", False),
        plan=plan,
        pause=response["paused"],
        is_healthy=response["well"],
        accepts_writes=response.get("accepts_writes", True),
        voters=response["voters"],
        healthy_voters=response["healthy_voters"],
        failure_tolerance=response["failure_tolerance"],
        instances=response["instances"],
        empty_retained_instances=response.get("empty_retained_instances", ()),
        members=None if response["members"] is None else [_member(member) for member in response["members"]],
        group=response.get("group"),
        group_problems=_group_problems(response),
        hooks_error=response.get("hooks_error", ""),
        configured_size=response.get("size"),
        alarms=response["alarms"],
        alarms_in_cloudwatch=response.get("alarms_in_cloudwatch", response["alarms"]),
        has_monitoring=response.get("has_monitoring", True),
        alarms_error=response.get("alarms_error", ""),
        etcd_alarms=response.get("etcd_alarms", ()),
        last_run_at=response.get("last_run_at"),
        last_run_error=_last_run_error(response),
        log_group=response.get("log_group", ""),
        metrics=response.get("metrics", {}),
        quota_used_percent=response.get("quota_used_percent"),
        endpoint=response.get("endpoint", ""),
        client_scheme=response.get("client_scheme", "https"),
        client_port=response.get("client_port", _DEFAULT_CLIENT_PORT),
        has_signer=response.get("has_signer", True),
        has_etcd_user=response["users"],
        authentication=response.get("authentication", payloads.Authentication(enabled=None, setting=None)),
        password_clients=response.get("password_clients"),
        setup=response.get("setup", payloads.SetupReport(pending=[], problems=[])),
        backup=_backup(response["backup"]),
        continuous_backup=response.get("changes"),
        controller_can_restore="restore" in response,
        lingering_instances=response.get("lingering_instances", ()),
        can_leave_instances_behind="stage" in response,  # both are missing in stacks up to 0.5.0
        restore=response.get("restore"),
        recovered_at=response.get("recovered_at"),
        restarting=response.get("restarting", ()),
        restart_replacement=response.get("restart_replacement"),
        failing=response.get("failing", ()),
        fault_replacement=response.get("fault_replacement"),
        leader_moves=response.get("leader_moves", ()),
        resumed_at=response.get("resumed_at"),
        stop_obstacle=_stop_obstacle(response),
        stop_warning=response.get("size_zero") or None,
        stop_refusal=response.get("size_zero", _TOO_OLD_TO_STOP) or None,
        stop_error=_stop_error(response, plan),
        has_final_snapshot=_has_final_snapshot(response),
        skipped_checks=final_snapshot["skipped"] if final_snapshot else "",
        missing_record=response.get("missing_record"),
        missing_snapshot=response.get("missing_snapshot"),
        is_discarding=bool(response["discarded_until"]) if "discarded_until" in response else None,
        image=response.get("image"),
        maintenance_window=response.get("maintenance_window"),
    )


def state_of(member: payloads.MemberRow) -> MemberState:
    """Return the diagnosis of a member. A state that this command does not know counts as unknown."""
    if "state" in member:
        return next((state for state in MemberState if state == member["state"]), MemberState.UNKNOWN)

    # Stacks up to 0.6.0 report no diagnosis.
    if member["instance_state"] in GONE_STATES and not member["running"]:
        return MemberState.GONE
    if member["role"] == "learner":
        return MemberState.JOINING
    if member.get("symptom") == Symptom.SLOW:
        return MemberState.SLOW
    if member["healthy"]:
        return MemberState.HEALTHY
    return _state_of_unhealthy(member)


def _state_of_unhealthy(member: payloads.MemberRow) -> MemberState:
    if member.get("symptom") == Symptom.NO_LEADER:
        return MemberState.NO_LEADER

    is_on_live_host = member["instance_state"] in {"running", "unknown"}
    # Stacks up to 0.5.0 report no symptom, and count every member that they cannot read as down.
    leaves_doubt = "symptom" in member and member["error"] and member["symptom"] != Symptom.REFUSED
    return MemberState.UNKNOWN if is_on_live_host and leaves_doubt else MemberState.DOWN


def _service(response: payloads.Status, members: Sequence[payloads.MemberRow] | None) -> Service:
    if "service" in response:
        return next((service for service in Service if service == response["service"]), Service.UNKNOWN)

    # Stacks up to 0.6.0 report no diagnosis, and cannot see a stall.
    if members is None:
        return Service.UNKNOWN
    voters = [member for member in members if member["role"] != "learner"]
    if response["healthy_voters"] or any(voter["healthy"] for voter in voters):
        if _has_etcd_alarm(response):
            return Service.READ_ONLY
        return Service.SLOW if any(voter.get("symptom") == Symptom.SLOW for voter in voters) else Service.SERVING
    if response["voters"] is None:
        return Service.NO_CLUSTER
    return Service.DOWN if is_majority_unavailable([state_of(voter) for voter in voters]) else Service.UNKNOWN


def _has_etcd_alarm(response: payloads.Status) -> bool:
    if "etcd_alarms" in response:
        return bool(response["etcd_alarms"])
    return not {"NoSpace", "Corrupt"}.isdisjoint(response["alarms"])


def _plan(plan: payloads.Plan) -> Plan:
    return Plan(
        decision=next((kind for kind in DecisionKind if kind == plan["decision"]), None),
        action=plan["action"],
        reason=Reason.__members__.get(plan["reason"]),
        because=plan["because"],
        detail=plan["detail"],
    )


def _stage(response: payloads.Status, plan: Plan) -> StageName | None:
    if "stage" in response:
        return next((stage for stage in StageName if stage == response["stage"]), None)

    # For stacks up to 0.5.0, the plan shows the two stages of a stop.
    if plan.reason is Reason.SAVING_DATA:
        return StageName.SAVING
    has_shut_down = plan.decision is DecisionKind.SETTLED and plan.reason is Reason.GROUP_SHUTDOWN
    return StageName.STOPPED if has_shut_down and response["voters"] is None else None


def _last_run_error(response: payloads.Status) -> str | None:
    """Return the error of the controller's last run. In a first deployment, runs fail until the group is created."""
    group = response.get("group")
    last_run_at = response.get("last_run_at")
    if group and "created_at" in group and last_run_at:
        is_older_than_group = datetime.fromisoformat(last_run_at) <= datetime.fromisoformat(group["created_at"])
        if is_older_than_group:
            return None
    return response.get("last_run_error")


def _group_problems(response: payloads.Status) -> Sequence[GroupProblem]:
    if "group_problems" in response:
        rows = response["group_problems"]
        return [GroupProblem(row["code"], row["message"], row["repair"], row["hook"]) for row in rows]

    group = response.get("group")  # stacks up to 0.6.0 report only the suspended processes
    return list(check_processes(response["cluster"], group["suspended"])) if group else []


def _stop_obstacle(response: payloads.Status) -> StopObstacle | None:
    if "size_zero_code" in response:
        return next((obstacle for obstacle in StopObstacle if obstacle == response["size_zero_code"]), None)
    return StopObstacle.HOSTS_CANNOT_RESTORE if response.get("size_zero") == _OLD_HOSTS_CANNOT_RESTORE else None


def _stop_error(response: payloads.Status, plan: Plan) -> str | None:
    # Stacks up to 0.5.0 begin each attempt by publishing the record. Only a retry has a detail: the previous failure.
    is_retrying = plan.reason is Reason.SAVING_DATA and plan.action == "PublishRecord" and bool(plan.detail)
    has_failed = is_retrying or "DataNotSaved" in response["alarms"]
    return response.get("stop_error", plan.detail if has_failed else None)


def _has_final_snapshot(response: payloads.Status) -> bool:
    if "final_snapshot" in response:
        return response["final_snapshot"] is not None
    return f" {FINAL} " in response["plan"]["detail"]  # stacks up to 0.4.0 name the snapshot's file there


def _member(member: payloads.MemberRow) -> payloads.MemberRow:
    # Stacks up to 0.4.0 do not report "running". They ask etcd for its version first, and call the v3 API only if that
    # has worked. So either a version or an error from the v3 API shows that etcd has responded.
    error = member.get("error", "")
    has_responded = bool(member["version"]) or "/v3/" in error
    return {**member, "error": error, "running": member.get("running", has_responded)}


def _backup(backup: payloads.BackupReport | None) -> payloads.BackupReport | None:
    if backup is None:
        return None
    return {**backup, "oldest": backup.get("oldest"), "unchanged_until": backup.get("unchanged_until")}

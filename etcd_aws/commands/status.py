"""Shows what the function ``etcd-status`` has observed. A ``?`` marks an unknown value."""

from __future__ import annotations

import json
import re
from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime, timedelta
from typing import Any

from boto3.session import Session
from botocore.exceptions import BotoCoreError, ClientError
from rich.console import Console, Group, RenderableType
from rich.filesize import decimal
from rich.live import Live
from rich.table import Table
from rich.text import Text

from etcd_aws_cdk.settings.text import printable
from etcd_aws_cluster.api.alarms import ALARMS
from etcd_aws_cluster.api.diagnosis import Service
from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.api.payloads import InstanceRow, MemberRow, RestoreReport
from etcd_aws_cluster.api.restore import Phase
from etcd_aws_cluster.api.stage import StopObstacle
from etcd_aws_cluster.api.version import VERSION
from etcd_aws_cluster.core.facts.releases import permissions_warning
from etcd_aws_cluster.core.observation.remedies import advice_for_stack

from ..client import lost_quorum
from ..client.alarm_recipients import describe_missing_recipients
from ..client.deployment import describe_rollback
from ..client.group import force_termination_command, termination_blockers
from ..client.health import (
    SAVE_BY_HAND,
    are_unhealthy_voters_out_of_reach,
    health,
    is_unreadable,
    lacks_healthy_majority,
    may_have_unconfirmed_quorum,
    unhealthy_members,
    versions,
)
from ..client.progress import waiting_refresh_hint
from ..client.restore_requester import find_requester
from ..client.status import DecisionKind, Plan, Status, parse_status, status_reader
from ..clock import Clock
from ..console import say
from ..errors import CommandError, NotFoundError
from ..messages.backup_limits import describe_backup_limits
from ..messages.failed_launches import FIX_LAUNCHES_FIRST, describe_failed_launch, has_failed_launch
from ..messages.group_problems import describe_group_problems
from ..messages.joining import describe_booting, is_adding_members, is_booting
from ..messages.member_warnings import describe_member_warnings, describe_remedies, describe_slow_watchers
from ..messages.patching import describe_patching
from ..messages.restart_notice import restart_notice
from ..subcommand import CLUSTER, OUTPUT, command, switch
from ..times import between, to_minute

_POLL_S = 2
_RESTORE_SHOWN_FOR = timedelta(days=1)
_MAX_FAILED_OBJECTS = 5
_MAKE_VOTER_REACHABLE = (
    "Terminate nothing. The voter still takes part in the cluster, so make it reachable before you deploy or refresh."
)
_RESTORE_STEPS: Mapping[str, str] = {
    "requested": "waiting for the controller",
    Phase.SAVING: "taking the old cluster's final snapshot",
    Phase.REPLACING: "replacing the instances",
}
_LATENCIES = {Metric.WAL_SYNC_LATENCY: "WAL sync", Metric.COMMIT_LATENCY: "commit", Metric.PEER_LATENCY: "peers"}
_MEMBER_COLUMNS = ("MEMBER", "ROLE", "LAG", "SYNC", "UPTIME", "DB SIZE", "LIVE DATA", "CERT EXPIRES")
_COLUMNS = ("INSTANCE", "ZONE", "ADDRESS", "LIFECYCLE", *_MEMBER_COLUMNS)


@command(
    "status",
    "show a cluster's health, its members, and what the controller is waiting for",
    CLUSTER,
    switch("--watch", "keep refreshing until you press Ctrl-C")._replace(one_of="format"),
    OUTPUT._replace(one_of="format"),
    examples=["orders", "orders --watch"],
)
def status_command(session: Session, options: Namespace) -> int:
    read_status = status_reader(session, options.cluster, options.clock)
    if options.watch:
        return 0 if watch(read_status, options.clock).is_healthy else 1

    try:
        status = read_status()
    except NotFoundError as error:
        if rollback := describe_rollback(session, options.cluster):  # the first deployment has failed
            raise CommandError(rollback) from error
        raise

    if options.output == "json":
        say(json.dumps({**status.response, "command_version": VERSION}))
    else:
        show(show_status(status))
        restore = _recent_restore(status)
        if restore and (requester := find_requester(session, options.cluster, restore["id"])):
            say(f"\nThe last restore was requested by {requester}")
        if warning := describe_missing_recipients(session, options.cluster):
            say(f"\n{warning}")
        if rollback := describe_rollback(session, options.cluster):
            say(f"\n{rollback}")
    return 0 if status.is_healthy else 1


@command("plan", "show what the controller would do now, and why; this changes nothing", CLUSTER, OUTPUT)
def plan_command(session: Session, options: Namespace) -> int:
    status = status_reader(session, options.cluster, options.clock)()
    say(json.dumps(status.response["plan"]) if options.output == "json" else show_plan(status.plan))
    return 0 if status.is_healthy else 1


def watch(read_status: Callable[[], Status], clock: Clock) -> Status:
    """Show the status until the operator presses Ctrl-C, and return the last one."""
    status = read_status()
    with Live(show_status(status), auto_refresh=False) as live:
        try:
            while True:
                clock.sleep(_POLL_S)
                problem = ""
                try:
                    status = read_status()
                except (CommandError, BotoCoreError, ClientError) as error:
                    problem = f"This status is out of date: {error}"
                live.update(Group(show_status(status), Text(printable(problem), style="bold red")), refresh=True)
        except KeyboardInterrupt:
            return status


def show(content: RenderableType) -> None:
    """Print formatted content, without truncating lines that are wider than the terminal."""
    # Without a height, rich ignores the width on a dumb terminal.
    Console(width=1000, height=1000).print(content, soft_wrap=True)


def show_status(status: Status) -> Group:
    """Return what ``etcd-aws status`` prints."""
    status = parse_status(_escaped(status.response))
    table = Table(*_COLUMNS, box=None, pad_edge=False, header_style="bold")
    for instance, member in _rows(status):
        has_failed = member is not None and not member["healthy"] and not is_booting(status, member)
        table.add_row(*_cells(status, instance, member), style="red" if has_failed else "")

    members: list[RenderableType] = [table, ""] if table.rows else []
    return Group(_headline(status), "", *members, *_notes(status))


def show_plan(plan: Plan) -> str:
    """Return what ``etcd-aws plan`` prints."""
    if plan.decision is DecisionKind.SETTLED:
        return plan.because

    detail = f": {plan.detail}" if plan.detail else ""
    if plan.action:
        return f"Would:    {_action_in_words(plan.action)}{detail}\nBecause:  {plan.because}"
    return f"Would:    change nothing\nBecause:  {plan.because}{detail}"


def _escaped(value: Any) -> Any:  # noqa: ANN401 - JSON
    """Escape control characters and newlines in all strings. Otherwise a pause's reason could imitate a status."""
    if isinstance(value, dict):
        return {key: _escaped(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_escaped(item) for item in value]
    return printable(value) if isinstance(value, str) else value


def _headline(status: Status) -> Text:
    """Return the first line: the cluster's health, its quorum and its etcd versions."""
    quorum = _describe_quorum(status)
    state = health(status)
    if state == "stopped":
        return Text(f"{status.cluster} is stopped   {status.next_start}".rstrip(), style="bold yellow")

    verdict = {"healthy": "is healthy", "unknown": "is of UNKNOWN health"}.get(state, f"is {state.upper()}")
    style = "bold green" if status.is_healthy else "bold red"
    if is_adding_members(status):
        verdict = "is adding members"
        style = "bold yellow"

    parts = [f"{status.cluster} {verdict}", quorum]
    if etcd_versions := versions(status):
        parts.append(f"etcd {' and '.join(etcd_versions)}")
    return Text("   ".join(parts), style=style)


def _describe_quorum(status: Status) -> str:
    voters = status.voters
    tolerance = status.failure_tolerance
    if voters is None or tolerance is None:
        if status.is_restoring:
            return "a restore is running"
        if status.members == []:  # None would mean that the members are unknown
            return "there is no cluster yet"
        return "it is unknown how many voters are healthy"

    if status.service is Service.STALLED:
        margin = "NOTHING IS COMMITTED"
    elif tolerance < 0:
        margin = "NO QUORUM CONFIRMED" if may_have_unconfirmed_quorum(status) else "NO QUORUM"
    elif tolerance == 0:
        margin = "tolerates NO failure"
    elif tolerance == 1:
        margin = "tolerates 1 failure"
    else:
        margin = f"tolerates {tolerance} failures"
    return f"{status.healthy_voters} of {voters} voters healthy, {margin}"


def _rows(status: Status) -> Iterator[tuple[InstanceRow, MemberRow | None]]:
    """Yield the group's instances with their members, and then the members whose instance is not in the group."""
    members = {member["instance"]: member for member in status.members or ()}
    for instance in status.instances:
        yield instance, members.get(instance["id"])

    instances_in_group = {instance["id"] for instance in status.instances}
    for member in status.members or ():
        if member["instance"] not in instances_in_group:
            yield {"id": member["instance"], "zone": None, "address": None, "lifecycle": None}, member


def _cells(status: Status, instance: InstanceRow, member: MemberRow | None) -> Iterator[str]:
    """Yield the cells of a row, in the order of ``_COLUMNS``."""
    yield instance["id"] or "?"
    yield instance["zone"] or "?"

    if member is None:
        yield instance["address"] or "?"
        yield instance["lifecycle"] or "?"
        placeholder = "?" if status.members is None else "-"
        yield from [placeholder] * len(_MEMBER_COLUMNS)
        return

    yield instance["address"] or member["address"] or "?"
    states = [instance["lifecycle"]]
    if member["instance_state"] != "running":
        states.append(member["instance_state"])
    yield ", ".join(filter(None, states)) or "?"

    yield member["id"] or "?"
    yield _role(status, member)
    yield "?" if member["behind"] is None else str(member["behind"])
    sync_ms = member.get("sync_ms")
    yield "?" if sync_ms is None else f"{sync_ms:.1f} ms"
    started_at = member.get("started_at")
    # The host's clock can be ahead of the function's.
    yield "?" if started_at is None else between(min(started_at, status.observed_at), status.observed_at)
    yield "?" if member["database_bytes"] is None else decimal(member["database_bytes"])
    yield "?" if member["used_bytes"] is None else decimal(member["used_bytes"])
    expires_at = member["certificate_ends_at"]
    yield "?" if expires_at is None else between(status.observed_at, expires_at)


def _role(status: Status, member: MemberRow) -> str:
    if member["healthy"]:
        return member["role"]
    condition = "joining" if is_booting(status, member) else "unhealthy"
    return f"{condition} {member['role']}"


def _notes(status: Status) -> Iterator[Text]:
    """Yield the lines below the table, with the most urgent first."""
    yield from _alarms(status)
    yield from _outage(status)
    yield from describe_booting(status)
    yield from describe_member_warnings(status)
    yield from _controller(status)
    yield from _restore(status)
    yield from _lingering_instances(status)
    yield from _setup(status)
    yield from describe_group_problems(status)
    yield from _interventions(status)
    yield from _recent_restart(status)
    yield from _etcd_alarms(status)
    yield from _database(status)
    yield from describe_slow_watchers(status)
    yield from _last_backup(status)
    yield from _continuous_backup(status)
    yield from _restore_range(status)
    yield from describe_backup_limits(status)
    yield from describe_patching(status)
    yield from _warnings(status)
    yield Text(f"Versions: stack {status.stack_version}, etcd-aws {VERSION}", style="dim")


def _controller(status: Status) -> Iterator[Text]:
    """Yield the controller's pause, its next action, and the remedy if it needs the operator."""
    if pause := status.pause:
        yield Text(f"PAUSED until {to_minute(pause['until'])}: {pause['reason']}", style="bold red")
    if not status.is_controller_running:
        return  # nothing would carry out the plan

    yield from _next_action(status.plan)
    # A remedy can be the name of an alarm, whose own remedy is printed with the alarm.
    reason = status.plan.reason
    if reason and reason.remedy and reason.remedy not in ALARMS:
        yield Text(f"  First: {_first_step(reason.name, status)}", style="bold")


def _first_step(name: str, status: Status) -> str:
    """Return the first step for an alarm or a reason."""
    has_size = status.configured_size is not None
    return advice_for_stack(name, cluster=status.cluster, has_backups=status.has_backups, has_size=has_size)


def _recent_restart(status: Status) -> Iterator[Text]:
    """Yield notices if the cluster was recently restored automatically, or if its clients may need a restart."""
    if recovered_at := status.recovered_at:
        text = f"All instances were lost. At {to_minute(recovered_at)}, the last backup was restored"
        yield Text(f"{text}. Writes after that backup are lost", style="yellow")

    if resumed_at := status.resumed_at:
        notice = restart_notice(status)
        if notice:
            yield Text(f"Restored or started at {to_minute(resumed_at)}. {notice}", style="yellow")


def _etcd_alarms(status: Status) -> Iterator[Text]:
    for alarm in status.etcd_alarms:
        raised_for = f", raised for member {alarm['member']}" if alarm["member"] else ""
        yield Text(f"Alarm of etcd: {alarm['kind']}{raised_for}", style="red")


def _last_backup(status: Status) -> Iterator[Text]:
    backup = status.backup
    if not backup:
        return

    if backup["error"]:
        yield Text(f"Last backup: unknown. {backup['error']}", style="yellow")
    elif backup["time"]:
        # A backup can finish after the members were observed.
        age = between(min(backup["time"], status.observed_at), status.observed_at)
        line = f"Last backup: {to_minute(backup['time'])}, {decimal(backup['bytes'] or 0)}, {age} ago"
        if unchanged_until := backup["unchanged_until"]:
            line += f". It was still up to date at {to_minute(unchanged_until)}"
        yield Text(line)
    else:
        yield Text("Last backup: none yet")


def _recent_restore(status: Status) -> RestoreReport | None:
    """Return the restore that is running, or that was requested within the last day."""
    restore = status.restore
    if restore is None:
        return None
    age = datetime.fromisoformat(status.observed_at) - datetime.fromisoformat(restore["requested_at"])
    return restore if status.is_restoring or age <= _RESTORE_SHOWN_FOR else None


def _restore(status: Status) -> Iterator[Text]:
    """Yield the progress or the outcome of a recent restore."""
    restore = _recent_restore(status)
    if restore is None:
        return

    step = _RESTORE_STEPS.get(restore["phase"], restore["phase"])
    style = "" if restore["phase"] == Phase.DONE else "yellow"
    yield Text(f"Restore requested at {to_minute(restore['requested_at'])}: {step}", style=style)
    if restore["replaced"] and restore["phase"] == Phase.FAILED:
        # A restore can fail before or after it has ended the old cluster, and the status does not report which.
        yield Text(f"  The snapshot from before this restore is {restore['replaced']}")
    elif restore["replaced"]:
        yield Text(f"  The replaced data is in {restore['replaced']}")
    if restore["detail"]:
        yield Text(f"  {restore['detail']}", style="yellow")


def _lingering_instances(status: Status) -> Iterator[Text]:
    """Yield the old instances that a restore has not waited for (decision 0037)."""
    instance_ids = status.lingering_instances
    if not instance_ids:
        return
    yield Text(
        f"etcd may still run on {', '.join(instance_ids)}, with the data from before the restore. Restart the clients "
        "that may have stayed connected",
        style="yellow",
    )
    yield Text(f"  If EC2 does not finish the shutdown: {force_termination_command(instance_ids)}")


def _setup(status: Status) -> Iterator[Text]:
    """Yield the conflicts and the pending steps in setting up clients, authentication and DNS."""
    setup = status.setup
    if setup is None:
        return
    for problem in setup["problems"]:
        yield Text(f"Conflict: {problem}", style="red")
    for step in setup["pending"]:
        yield Text(f"Setting up: {step}", style="yellow")


def _database(status: Status) -> Iterator[Text]:
    """Yield the endpoint, how full the database is, and the latency and load of the last minute."""
    if endpoint := status.endpoint:
        yield Text(f"Endpoint: {endpoint}")
    percent = status.quota_used_percent
    if percent is not None:
        yield Text(f"Quota used: {percent:.0f} %")

    if not status.members:
        return  # the metrics are left over from the last run in which there were members
    metrics = status.metrics
    latencies = [f"{label} {metrics[name]:.1f} ms" for name, label in _LATENCIES.items() if name in metrics]
    if latencies:
        yield Text(f"Latency, 99th percentile: {', '.join(latencies)}")
    if Metric.READS in metrics:
        yield Text(f"Load: {metrics[Metric.READS]:.0f} reads and {metrics[Metric.WRITES]:.0f} writes per second")


def _restore_range(status: Status) -> Iterator[Text]:
    """Yield the oldest and the newest time to which the cluster can be restored."""
    backup = status.backup
    if not backup:
        return
    oldest = backup["oldest"]
    if not oldest:
        return

    # If nothing was written after the last snapshot, that snapshot also has the data of the time "unchanged_until".
    covered_times = [backup["time"], backup["unchanged_until"]]
    if continuous_backup := status.continuous_backup:
        covered_times.append(continuous_backup.get("gap_after") or continuous_backup["stored_at"])
    newest = max(filter(None, covered_times))
    yield Text(f"Restore points: from {to_minute(oldest)} to {to_minute(newest)}")


def _continuous_backup(status: Status) -> Iterator[Text]:
    """Yield the state of the continuous backup, and the last three verifications that failed."""
    changes = status.continuous_backup
    if not changes:
        return
    if changes["error"]:
        yield Text(f"Continuous backup: unknown. {changes['error']}", style="yellow")
        return

    gap_after = changes.get("gap_after")
    none_stored = "none since the last snapshot" if gap_after else "none yet"
    stored = to_minute(changes["stored_at"]) if changes["stored_at"] else none_stored
    verified = to_minute(changes["proven_until"]) if changes["proven_until"] else "none yet"
    yield Text(f"Continuous backup: last changes stored: {stored}. Last snapshot verified: {verified}")
    if gap_after:
        gap = f"The continuous backup has a gap: changes after {to_minute(gap_after)} cannot be restored"
        yield Text(gap, style="yellow")
        yield Text(f"  To make later changes restorable, take a snapshot: etcd-aws backup {status.cluster}")

    failed_verifications = changes["doubts"]
    for failure in failed_verifications[-3:]:
        objects = list(failure["objects"])  # the affected backups in S3
        if failure.get("persists"):
            objects.append("and all later snapshots")
        # Shorten a long list to its first two and its last two entries.
        if len(objects) > _MAX_FAILED_OBJECTS:
            objects = [*objects[:2], f"{len(objects) - 4} more: see -o json", *objects[-2:]]

        heading = f"Verification failed at {to_minute(failure['found_at'])}: {failure['reason']}"
        yield Text("\n  ".join([heading, *objects]), style="yellow")


def _alarms(status: Status) -> Iterator[Text]:
    """Yield each alarm with its remedy."""
    may_be_unavailable = lacks_healthy_majority(status) and health(status) != "stopped"
    known_alarms = [ALARMS[name] for name in status.alarms if name in ALARMS]
    is_data_at_risk = may_be_unavailable or any(alarm.is_data_at_risk for alarm in known_alarms)

    for name in sorted(status.alarms, key=_alarm_rank):
        if name == "ChangesRefused" and status.plan.decision is DecisionKind.REFUSE:
            continue  # the line "Refusing changes" further down is more specific
        if name == "QuorumAtRisk" and may_be_unavailable:
            continue  # the quorum is already lost
        if name == "QuorumAtRisk" and is_adding_members(status):
            continue  # the headline says what is tolerated so far, and there is nothing to repair

        command = f"etcd-aws explain {name}"
        if advice := ALARMS.get(name):
            # Some notices begin with "Data is safe", which an outage or another alarm can make untrue.
            notice = advice.notice_without_reassurance if is_data_at_risk else advice.notice
            style = "yellow" if advice.is_advisory else "red"
            yield Text(f"{name}: {notice}", style=style)
            first_step = _first_step(name, status)
            if name == "QuorumLost":
                first_step, command = lost_quorum.remedy(status)
            elif name == "QuorumAtRisk" and are_unhealthy_voters_out_of_reach(status):
                first_step = _MAKE_VOTER_REACHABLE
            elif name == "QuorumAtRisk" and has_failed_launch(status):
                first_step = FIX_LAUNCHES_FIRST
            yield Text(f"  First: {first_step}", style="bold")
        else:  # an alarm of a stack that is newer than this command
            yield Text(name, style="red")
        yield Text(f"  Then:  {command}")


def _alarm_rank(name: str) -> int:
    """Return an alarm's position in the status. ControllerNotRunning is first, since all self-healing depends on it."""
    order = ["ControllerNotRunning", *ALARMS]
    return order.index(name) if name in order else len(order)


def _outage(status: Status) -> Iterator[Text]:
    """Yield what is down: the controller, members, or the access to CloudWatch's alarms."""
    last_run_at = status.last_run_at
    if last_run_at and not status.is_controller_running:
        age = between(last_run_at, status.observed_at)
        yield Text(f"The controller last ran at {to_minute(last_run_at)}, {age} ago", style="red")
    if error := status.last_run_error:
        yield Text(f"The controller's last run ended with an error: {error}", style="red")

    members = status.members or ()
    for names, cause in unhealthy_members(member for member in members if not is_booting(status, member)):
        yield Text(f"{names} unhealthy: {cause}", style="red")
    yield from describe_remedies(status)
    is_only_unconfirmed = may_have_unconfirmed_quorum(status) and all(member["running"] for member in members)
    # On an unreadable member, etcd responds but does not report its status.
    if lacks_healthy_majority(status) and not is_only_unconfirmed and any(map(is_unreadable, members)):
        yield Text(
            "Do not terminate a member that is still running: it may hold writes that no backup has.", style="bold"
        )
        yield Text(f"  {SAVE_BY_HAND}")

    if status.alarms_error:
        yield Text(f"CloudWatch's alarms: unknown. {status.alarms_error}", style="yellow")


def _interventions(status: Status) -> Iterator[Text]:
    """Yield manual changes to the group with the commands that undo them, and the group's current operations."""
    group = status.group
    if group is None:
        return

    # Some operators keep scale-in protection on permanently, so report it only if an instance may need replacing.
    protected = () if status.is_healthy else group["protected"]
    # termination_blockers expects a group in the format of Auto Scaling's API.
    api_group = {
        "AutoScalingGroupName": status.cluster,
        "Instances": [
            {
                "InstanceId": instance["id"],
                "LifecycleState": instance["lifecycle"],
                "ProtectedFromScaleIn": instance["id"] in protected,
            }
            for instance in status.instances
        ],
    }
    for blocker in termination_blockers(api_group, empty_instances=status.empty_retained_instances):
        yield Text(f"By hand: {blocker}", style="yellow")

    yield from describe_failed_launch(status)
    if refresh := group["refresh"]:
        since = f" since {to_minute(refresh['since'])}" if refresh["since"] else ""
        reason = f". {refresh['reason']}" if refresh["reason"] else ""
        yield Text(f"Instance refresh: {refresh['status']}{since}, {refresh['percent']} %{reason}")
    if hint := waiting_refresh_hint(status):
        yield Text(f"  {hint}")
    if group["is_deleting"]:
        yield Text(
            f"The group is being deleted. If that takes more than half an hour: etcd-aws destroy {status.cluster}"
        )


def _warnings(status: Status) -> Iterator[Text]:
    """Yield risks that exist even if the cluster is healthy."""
    yield from _size_warning(status)

    if not status.has_monitoring:
        yield Text("Monitoring is off, so no alarm reports a failure (docs/monitoring.md)", style="yellow")

    if status.authentication["enabled"]:
        for version in versions(status):
            if warning := permissions_warning(version):
                yield Text(f"{warning} (docs/users.md)", style="red")

    is_shown_as_alarm = "AuthenticationDisabled" in status.alarms
    if _is_authentication_disabled(status) and not is_shown_as_alarm:
        despite_user = ", although the controller has an etcd user" if status.has_etcd_user else ""
        text = f"Authentication is disabled{despite_user}. Every client can read and write everything (docs/users.md)"
        yield Text(text, style="yellow")


def _size_warning(status: Status) -> Iterator[Text]:
    """Yield why a running cluster must not be scaled to 0, or why a stopped one cannot start."""
    if not status.stop_warning or lost_quorum.must_start_empty(status):
        return
    if health(status) != "stopped":
        yield Text(f"Do not set the group's size to 0: {status.stop_warning}", style="yellow")
    elif status.next_start and status.stop_obstacle is StopObstacle.HOSTS_CANNOT_RESTORE:
        yield Text(f"Do not start the cluster yet: {status.stop_warning}", style="yellow")


def _is_authentication_disabled(status: Status) -> bool:
    is_enabled = status.authentication["enabled"]
    if is_enabled is not None:
        return not is_enabled

    # etcd 3.4 does not report whether it is enabled. But with authentication, a controller without an etcd
    # user would be rejected, and would see no healthy voter.
    return not status.has_etcd_user and bool(status.healthy_voters)


def _action_in_words(action: str) -> str:
    """Return an action's name as words: ``RemoveMember`` becomes "remove member"."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", " ", action).lower()


def _next_action(plan: Plan) -> Iterator[Text]:
    """Yield what the controller would do next."""
    detail = f": {plan.detail}" if plan.detail else ""
    code = f" ({plan.reason.name})" if plan.reason and plan.reason.remedy else ""  # a code that the runbook explains
    match plan.decision:
        case DecisionKind.ACT:
            yield Text(f"Next: {_action_in_words(plan.action or '')}{detail}, because {plan.because}")
        case DecisionKind.WAIT:
            because = plan.because.removeprefix("waiting ")
            yield Text(f"Waiting: {because}{detail}{code}", style="yellow")
        case DecisionKind.REFUSE:
            yield Text(f"Refusing changes: {plan.because}{detail}{code}", style="red")

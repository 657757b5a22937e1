"""``etcd-aws stop``, ``start`` and ``refresh``. Auto Scaling and the controller continue after Ctrl-C."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Collection, Mapping
from typing import Any

from boto3.session import Session
from botocore.exceptions import ClientError

from etcd_aws_cluster.api.group_problems import Operation, ProblemCode, hook_obstacle
from etcd_aws_cluster.api.group_remedies import cancel_refresh_command
from etcd_aws_cluster.api.names import ACTIVE_REFRESH_STATES, LAUNCH_AND_TERMINATE, MAX_MEMBERS
from etcd_aws_cluster.api.stage import StageName

from ..client.group import Group, Size, may_be_attached, require_hooks, termination_blockers
from ..client.health import can_replace_members, has_healthy_majority, health, status_hint
from ..client.progress import Progress, continues
from ..client.ready import Readiness, lacks_authentication, missing_setup, require_writable
from ..client.retries import FAILED_CALL, USUAL_READ_LAG_S, reread, retry_until_confirmed
from ..client.status import Status, status_reader
from ..clock import Clock
from ..console import Consent, say
from ..errors import CommandError, InconclusiveError, TentativeError
from ..messages.launch_risks import bucket_check_advice, launch_risks
from ..messages.restart_notice import restart_notice
from ..messages.start_data import start_data_problem
from ..messages.versioning import versioning_warning_of
from ..subcommand import CLUSTER, YES, command, option
from ..times import to_minute


@command("stop", "save the data and terminate all instances, until you start the cluster again", CLUSTER, YES)
def stop(session: Session, options: Namespace) -> None:
    cluster = _Cluster(session, options.cluster, options.clock)
    size = cluster.group["DesiredCapacity"]
    has_discard_request = cluster.status.is_discarding
    versioning_warning = versioning_warning_of(cluster.status)
    if versioning_warning:
        say(versioning_warning)

    if size:  # at size 0, a stop is already done or in progress, and the command only waits for it
        _refuse_unsafe_stop(cluster)
        _announce_stop(cluster)
        Consent(cluster.name, ask=not options.yes).agree()

        cluster.status = cluster.read_status()  # the operator may have taken a long time to confirm
        _refuse_unsafe_stop(cluster)
        if cluster.status.is_discarding and not has_discard_request:
            raise CommandError(f"{cluster.name} was not stopped, because somebody has run etcd-aws discard meanwhile")
        cluster.resize(0)

    how_to_start = f"etcd-aws start {cluster.name}"
    if size not in {0, cluster.status.configured_size}:
        how_to_start += f" --size {size}"
    had_cluster = cluster.status.voters is not None  # cluster.status is from before the wait
    with continues("stop", cluster.name):
        status = _wait_until_stopped(cluster, how_to_start, expects_snapshot=had_cluster and not has_discard_request)

    say(_describe_stop(status))
    if status.skipped_checks:
        say(f"Skipped checks: {status.skipped_checks}")
    if not versioning_warning and (late_warning := versioning_warning_of(status)):
        say(late_warning)  # the final snapshot is the first without versioning
    say(f"To start it: {how_to_start}")


def _announce_stop(cluster: _Cluster) -> None:
    """Print what the stop does, and what could keep the cluster from starting again."""
    if cluster.status.is_discarding:
        say(
            f"This terminates the instances of {cluster.name} WITHOUT a final snapshot, because somebody has "
            "run etcd-aws discard."
        )
    else:
        say(f"This stores a final snapshot of {cluster.name} and terminates its instances. etcd is then unavailable.")

    if obstacle := hook_obstacle(cluster.status.group_problems, Operation.START):
        say(f"Warning: {cluster.name} cannot be started again while {obstacle}")
    for risk in launch_risks(cluster.status, cluster.group):
        say(risk.warning)
    if may_be_attached(cluster.group) and not cluster.status.is_discarding:
        say(bucket_check_advice(cluster.name))


def _describe_stop(status: Status) -> str:
    detail = status.next_start
    return f"{status.cluster} is stopped: {detail}" if detail else f"{status.cluster} is stopped"


def _require_final_snapshot(status: Status) -> None:
    """Raise an error unless a stopped cluster will start from its final snapshot."""
    if status.has_final_snapshot:
        return
    # If the next cluster has a snapshot to start from, the detail names it.
    consequence = "" if status.plan.detail else ", so it will start empty"
    raise TentativeError(
        f"{_describe_stop(status)}\nThe cluster will not start from a final snapshot{consequence}. Either somebody ran "
        "etcd-aws restore or etcd-aws discard during the stop, or the cluster never had data. To see its "
        f"snapshots: etcd-aws backup {status.cluster} --list"
    )


def _refuse_unsafe_stop(cluster: _Cluster) -> None:
    cluster.require_replaceable_instances()
    require_hooks(cluster.status, Operation.STOP)

    if cluster.status.stop_refusal:
        message = f"{cluster.name} was not stopped, because {cluster.status.stop_refusal}"
        for problem in cluster.status.group_problems:
            if problem.code == ProblemCode.INSTANCES_NOT_RETAINED:
                message += f"\nTo retain instances: {problem.repair}"
        raise CommandError(message)

    if not has_healthy_majority(cluster.status):
        raise CommandError(
            f"{cluster.name} was not stopped, because its data cannot be saved without a quorum. "
            f"{status_hint(cluster.name)}"
        )


def _wait_until_stopped(cluster: _Cluster, how_to_start: str, *, expects_snapshot: bool) -> Status:
    """Wait until the cluster's instances are terminated, and return the status at that moment.

    Raises:
        CommandError: The final snapshot has failed, the quorum is lost, or somebody has cancelled the stop.
    """
    # The record's modules would make every other command start more slowly.
    from ..client import stop_watch  # noqa: PLC0415

    watch = stop_watch.StopWatch(cluster.progress.clock, cluster.read_group, cluster.read_status)
    status = cluster.status
    lingering = _lingering_instances(status)

    def count_instances() -> int:
        nonlocal status
        status = cluster.read_status()
        watch.require_not_cancelled()
        remaining = [instance for instance in status.instances if instance["id"] not in lingering]
        if expects_snapshot and not remaining:
            _require_final_snapshot(status)
        return len(remaining)

    try:
        cluster.progress.wait("Cluster", watch.describe, until=stop_watch.STOPPED)
        cluster.progress.wait("Instances left", count_instances, until=0)
    except stop_watch.SnapshotFailedError as error:
        raise CommandError(
            f"the data is not saved yet, so the instances keep running while the controller tries again: {error}\n"
            f"To cancel the stop: {how_to_start}"
        ) from error
    except stop_watch.CannotFenceError as error:
        raise CommandError(f"{cluster.name} is not stopped, because {error}. {status_hint(cluster.name)}") from error
    except stop_watch.StopCancelledError as error:
        raise CommandError(f"{cluster.name} is not stopped, because {error}") from error
    return status


def _lingering_instances(status: Status) -> set[str | None]:
    """Return the instances that a running cluster has left behind. A failed host can stay shutting-down for hours."""
    if status.voters is None:
        return set()
    members = {member["instance"] for member in status.members or ()}
    terminating = {instance["id"] for instance in status.instances if instance["lifecycle"] == "Terminating:Proceed"}
    return terminating - members


@command(
    "start",
    "start a stopped cluster with the data that it had",
    CLUSTER,
    option("--size", type=int, choices=range(1, MAX_MEMBERS + 1), metavar="N", help="members (default: etcd:size)"),
)
def start(session: Session, options: Namespace) -> None:
    """Scale a stopped cluster's group up, and wait until etcd is ready. If the cluster is not stopped, only wait."""
    cluster = _Cluster(session, options.cluster, options.clock)
    size = cluster.group["DesiredCapacity"]
    was_stopped = size == 0
    if not was_stopped and options.size not in {None, size}:
        raise CommandError(
            f"{cluster.name} is already running with {size} members. To resize it, change etcd:size and deploy"
        )
    if not was_stopped and cluster.status.has_lost_quorum:
        raise CommandError(
            f"{cluster.name} is already started, but no quorum is confirmed. {status_hint(cluster.name)}"
        )

    if was_stopped:
        _refuse_start_without_record(cluster)
    if problem := start_data_problem(cluster.status):
        say(f"Warning: {problem}")
        if cluster.status.missing_record:
            say(
                "Starting anyway. If no cluster forms, or an empty one, you can still restore the old data. "
                "Name its snapshot, because a new cluster takes backups too."
            )

    if was_stopped:
        size = _scale_up(cluster, options.size)

    require_writable(cluster.status)  # no member can join a corrupt cluster, so the wait might never end
    with continues("start", cluster.name):
        cluster.readiness.wait_for_instances(size)
        status = cluster.wait_until_ready(size)

    if was_stopped or status.resumed_at:
        notice = restart_notice(status)
        if notice:
            say(notice)


def _scale_up(cluster: _Cluster, requested_size: int | None) -> int:
    """Give a stopped cluster's group its size, and return that size."""
    cluster.require_no_pause()
    # A stop may be blocking writes because its snapshot fails. The old members can resume without any hook.
    cancels_stop = cluster.status.stage in {StageName.RUNNING, StageName.SAVING}
    if not cancels_stop:
        require_hooks(cluster.status, Operation.START)

    size = requested_size or cluster.status.configured_size
    if not size:
        raise CommandError(f"the stack of {cluster.name} does not report its size. Add --size, such as --size 3")
    cluster.resize(size)

    if obstacle := hook_obstacle(cluster.status.group_problems, Operation.START):
        raise CommandError(f"the group's size is {size} again, but no new instance can join, because {obstacle}")
    return size


def _refuse_start_without_record(cluster: _Cluster) -> None:
    if not _would_leave_data_behind(cluster.status):
        return

    # The status may not show a discard that was requested a moment ago.
    cluster.status = reread(
        cluster.read_status, cluster.progress.clock, may_be_late=_would_leave_data_behind, for_s=USUAL_READ_LAG_S
    )
    if _would_leave_data_behind(cluster.status):
        raise CommandError(f"nothing was changed, because {start_data_problem(cluster.status)}")


def _would_leave_data_behind(status: Status) -> bool:
    """Whether a stopped cluster is known to have data that nobody has discarded, and no record that leads to it."""
    report = status.missing_record
    if report is None or status.is_discarding:
        return False
    return report["has_own_bucket"] and report["has_snapshots"] is True


@command("refresh", "replace all instances one by one, keeping the quorum", CLUSTER, YES)
def refresh(session: Session, options: Namespace) -> None:
    cluster = _Cluster(session, options.cluster, options.clock)
    size = cluster.group["DesiredCapacity"]

    latest_refresh = cluster.latest_refresh()
    if latest_refresh.get("Status") in ACTIVE_REFRESH_STATES:
        say("An instance refresh is already in progress. Waiting for it to finish.")
        refresh_id = latest_refresh["InstanceRefreshId"]
    else:
        _refuse_unsafe_refresh(cluster)
        say(f"This replaces all instances of {cluster.name}. Each new member joins before an old one leaves.")
        Consent(cluster.name, ask=not options.yes).agree()

        require_hooks(cluster.read_status(), Operation.REFRESH)  # the operator may have taken a long time to confirm
        refresh_id = _start_refresh(cluster, previous_id=latest_refresh.get("InstanceRefreshId"))

    # Instances are replaced one by one, so the timeout grows with their number.
    progress = Progress(cluster.read_status, say, options.clock, timeout_factor=size or 1)
    with continues("instance refresh", cluster.name):
        progress.wait("Instances replaced", lambda: _refresh_progress(cluster, refresh_id), until="100 %")
        cluster.wait_until_ready(size)


def _start_refresh(cluster: _Cluster, previous_id: str | None) -> str:
    """Start an instance refresh, and return its ID. If another has started since ``previous_id``, return that one's."""

    def start_once() -> str:
        # An earlier attempt may have started the refresh, and lost the response.
        newest_id = cluster.latest_refresh().get("InstanceRefreshId")
        if newest_id and newest_id != previous_id:
            return str(newest_id)

        try:
            response = cluster.autoscaling.start_instance_refresh(
                AutoScalingGroupName=cluster.name,
                Preferences={"MinHealthyPercentage": 100, "MaxHealthyPercentage": 100, "SkipMatching": False},
            )
        except ClientError as error:
            if error.response["Error"]["Code"] != "InstanceRefreshInProgress":
                raise
            raise InconclusiveError("AWS does not list the running instance refresh yet", is_transient=True) from error
        return response["InstanceRefreshId"]

    return retry_until_confirmed(start_once, cluster.progress.clock, cluster.name)


def _refuse_unsafe_refresh(cluster: _Cluster) -> None:
    cluster.require_replaceable_instances((*LAUNCH_AND_TERMINATE, "InstanceRefresh"))
    require_hooks(cluster.status, Operation.REFRESH)

    status = cluster.status
    if status.is_restoring:
        raise CommandError(f"nothing was changed, because a restore is replacing the instances of {cluster.name}")
    if not can_replace_members(status):
        raise CommandError(
            f"nothing was changed, because {cluster.name} is {health(status)}. {status_hint(cluster.name)}"
        )


def _refresh_progress(cluster: _Cluster, refresh_id: str) -> str:
    """Return a refresh's progress, such as "40 %". It reaches "100 %" only when the refresh has succeeded."""
    instance_refresh = cluster.latest_refresh(InstanceRefreshIds=[refresh_id])
    state = instance_refresh.get("Status", "Pending")
    if state == "Successful":
        return "100 %"
    if state not in ACTIVE_REFRESH_STATES:
        raise CommandError(
            f"the instance refresh has not succeeded ({state}). {instance_refresh.get('StatusReason', '')}\n"
            "If a new instance did not join: etcd-aws explain JoinTimeout"
        )

    _require_hooks_during_refresh(cluster)
    percent = min(instance_refresh.get("PercentageComplete", 0), 99)
    return f"{percent} %"


def _require_hooks_during_refresh(cluster: _Cluster) -> None:
    """Raise an error if a lifecycle hook is broken by now. If the status cannot be read, the wait continues."""
    try:
        status = cluster.read_status()
    except (CommandError, *FAILED_CALL):
        return

    if obstacle := hook_obstacle(status.group_problems, Operation.REFRESH):
        raise CommandError(
            f"the instance refresh can destroy the cluster, because {obstacle}\n"
            f"Or cancel the refresh at once: {cancel_refresh_command(cluster.name)}"
        )


class _Cluster:
    """A cluster. ``group`` and ``status`` are read when the command begins, and do not update themselves."""

    def __init__(self, session: Session, name: str, clock: Clock) -> None:
        self.name = name
        self._group = Group(session, name, clock)
        self.autoscaling = self._group.api
        self.read_status = status_reader(session, name, clock)
        self.status = self.read_status()
        self.group = self.read_group()
        self.progress = Progress(self.read_status, say, clock)
        self.readiness = Readiness(self.progress, self.read_group, self.read_status)

    def require_no_pause(self) -> None:
        if pause := self.status.pause:
            raise CommandError(
                f"nothing was changed, because {self.name} is paused until {to_minute(pause['until'])}. To end the "
                f"pause: etcd-aws resume {self.name}"
            )

    def require_replaceable_instances(self, processes: Collection[str] = LAUNCH_AND_TERMINATE) -> None:
        """Raise an error if the controller or Auto Scaling would be unable to terminate instances now.

        Args:
            processes: The scaling processes that must not be suspended.
        """
        self.require_no_pause()
        if not self.status.is_controller_running:
            raise CommandError(
                f"nothing was changed, because the controller is not running. To enable it: etcd-aws enable {self.name}"
            )
        if "ReconcileErrors" in self.status.alarms and self.status.last_run_error:
            raise CommandError(
                f"nothing was changed, because the controller keeps failing: {self.status.last_run_error}\n"
                "For the remedy: etcd-aws explain ReconcileErrors"
            )

        empty_instances = self.status.empty_retained_instances
        blockers = list(termination_blockers(self.group, processes, empty_instances=empty_instances))
        if blockers:
            problem = "nothing was changed, because Auto Scaling would be unable to replace or terminate instances:"
            raise CommandError("\n".join([problem, *blockers]))

    def resize(self, size: int) -> None:
        self._group.resize(Size(size, size))

    def latest_refresh(self, **filters: Any) -> Mapping[str, Any]:
        """Return the group's newest instance refresh that matches the filters, or an empty mapping."""
        response = self.autoscaling.describe_instance_refreshes(AutoScalingGroupName=self.name, **filters)
        return next(iter(response["InstanceRefreshes"]), {})

    def read_group(self) -> Mapping[str, Any]:
        return self._group.read()

    def wait_until_ready(self, size: int) -> Status:
        """Wait for the members, authentication and DNS, and print the outcome.

        Missing authentication is an error, and other gaps in the setup are warnings. CloudWatch's alarms are ignored,
        because they can outlast their cause.
        """
        status = self.readiness.wait_for_members(size)
        gaps = missing_setup(status)
        if lacks_authentication(status):
            raise CommandError(f"{self.name} is running, but {'; '.join(gaps)}. {status_hint(self.name)}")

        for gap in gaps:
            say(f"Warning: {gap}")
        say(f"{self.name} is ready.")
        return status

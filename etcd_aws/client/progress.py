"""Waits for a cluster, and shows the operator its progress and the reasons for delays.

One observation is never a verdict. A poll that fails is repeated, and so is a poll that raises a ``TentativeError``.
"""

import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.group_remedies import cancel_refresh_command, suspension_obstacle
from etcd_aws_cluster.api.names import LAUNCH_AND_TERMINATE
from etcd_aws_cluster.api.stage import StageName

from ..clock import Clock
from ..console import say, with_flags
from ..errors import CommandError, InconclusiveError, TentativeError
from .group import start_instances_command
from .health import status_hint, unhealthy_members
from .join_timeout import has_failed_join
from .plan_words import detail_suffix
from .retries import FAILED_CALL, MAX_READ_LAG_S, retry
from .status import Status

_MIN_POLL_INTERVAL_S = 0.2
_MAX_POLL_INTERVAL_S = 5.0
_EXPLAIN_INTERVAL_S = 20
_TIMEOUT_S = 45 * 60
"""The controller abandons a restore after 30 minutes, and instances need some minutes to launch before that."""
_CONFIRM_INTERVAL_S = 2


class Progress:
    """Shows the progress of one cluster.

    Args:
        timeout_factor: Multiplies the timeout. The default timeout is long enough for one restore.
    """

    def __init__(
        self, read_status: Callable[[], Status], say: Callable[[str], object], clock: Clock, *, timeout_factor: int = 1
    ) -> None:
        self.clock = clock
        self._timeout_s = timeout_factor * _TIMEOUT_S
        self._read_status = read_status
        self._say = say

    def wait(self, label: str, poll: Callable[[], object], *, until: object) -> None:
        """Call ``poll`` until it returns ``until``. Print each new value. If the value stays the same, print why.

        Raises:
            InconclusiveError: The timeout has passed. ``observe`` has the other errors.
        """
        started_at = self.clock.monotonic()
        reported_at = started_at
        reported_value = None
        reported_reasons: list[str] = []

        value = self.observe(poll)
        while value != until:
            now = self.clock.monotonic()
            if value != reported_value:
                self._say(f"{label}: {value}")
                reported_value = value
                reported_at = now
            if now - reported_at >= _EXPLAIN_INTERVAL_S:
                reported_reasons = self._report_new_reasons(reported_reasons)
                reported_at = now

            elapsed_s = now - started_at
            if elapsed_s >= self._timeout_s:
                raise InconclusiveError(
                    f"gave up after {self._timeout_s // 60} minutes. {label}: {value} (expected: {until})"
                )
            self.clock.sleep(_poll_interval_s(elapsed_s))
            value = self.observe(poll)

        self._say(f"{label}: {until}")

    def observe[T](self, poll: Callable[[], T]) -> T:
        """Return the result of one poll, despite transient errors and late reads.

        Raises:
            TentativeError: The poll has kept raising this error for longer than a read can be late.
            InconclusiveError, BotoCoreError, ClientError: A call has been refused, or has kept failing for minutes.
        """
        first_seen: dict[str, float] = {}
        while True:
            polled_at = self.clock.monotonic()
            try:
                return retry(poll, self.clock)
            except TentativeError as error:
                if polled_at - first_seen.setdefault(str(error), polled_at) >= MAX_READ_LAG_S:
                    raise
            self.clock.sleep(_CONFIRM_INTERVAL_S)

    def _report_new_reasons(self, previous_reasons: list[str]) -> list[str]:
        """Print the reasons for the delay that are new, and return all current reasons."""
        reasons = self.reasons()
        for reason in reasons:
            if reason not in previous_reasons:
                self._say(f"  {reason}")
        return reasons

    def reasons(self) -> list[str]:
        """Return why the cluster is not ready. If the status cannot be read, return that error as the only reason."""
        try:
            return list(_reasons(self._read_status()))
        except (CommandError, BotoCoreError, ClientError) as error:
            return [f"The reason is unknown: {error}"]


@contextmanager
def unfinished(consequence: str | Callable[[], str]) -> Iterator[None]:
    """Report what becomes of an operation if the command ends in the ``with`` block without knowing its outcome.

    That happens if the operator presses Ctrl-C, if AWS keeps failing or refuses a call, if a wait times out, or if the
    command crashes.

    Args:
        consequence: The report, or a function that returns it if it depends on how far the operation has come.
    """
    describe = consequence if callable(consequence) else lambda: consequence
    try:
        yield
    except KeyboardInterrupt:
        say(f"\n{describe()}", file=sys.stderr)
        raise
    except FAILED_CALL as error:
        raise CommandError(f"the outcome is unknown: {error}\n{describe()}") from error
    except CommandError:  # its message has the outcome
        raise
    except Exception as error:
        error.add_note(with_flags(describe()))  # the traceback ends with its notes
        raise


def continues(operation: str, cluster: str) -> AbstractContextManager[None]:
    """Return ``unfinished`` for an operation that Auto Scaling and the controller complete on their own."""
    return unfinished(continuation(operation, cluster))


def continuation(operation: str, cluster: str) -> str:
    """Return the report that an operation needs the command no longer."""
    return f"The {operation} continues without this command. To watch it: etcd-aws status {cluster}"


def waiting_refresh_hint(status: Status) -> str | None:
    """Return what to do about an instance refresh that waits for a cluster to form; None if there is no such refresh.

    The controller does not cancel it, because it cannot tell whether the launch template is at fault (decision 0016).
    """
    is_refreshing = status.group is not None and status.group["refresh"] is not None
    if not is_refreshing or status.stage is not StageName.FORMING:
        return None
    return (
        "The instance refresh waits for the cluster to form. If the console output of the new instances shows that "
        f"the deployment is at fault, roll it back: {cancel_refresh_command(status.cluster)}"
    )


def stopped_instances_hint(status: Status) -> str | None:
    """Return how to start the stopped instances that the cluster waits for; None if there are none.

    The controller replaces a stopped instance only while there is a quorum. Otherwise nothing ends the wait.
    """
    needed = {instance["id"] for instance in status.instances if instance["lifecycle"] == "Pending:Wait"}
    if status.has_lost_quorum and not status.is_restoring:  # a restore must not get the old cluster's quorum back
        needed |= {member["instance"] for member in status.members or ()}

    stopped = [instance["id"] for instance in status.instances if instance.get("state") == "stopped"]
    instance_ids = [instance_id for instance_id in stopped if instance_id and instance_id in needed]
    if not instance_ids:
        return None
    return (
        "Instances that the cluster needs are stopped. Exclude them from any instance scheduler, and start them: "
        f"{start_instances_command(instance_ids)}"
    )


def _poll_interval_s(elapsed_s: float) -> float:
    """Poll often at first, and less often as the wait gets longer."""
    return min(max(elapsed_s / 16, _MIN_POLL_INTERVAL_S), _MAX_POLL_INTERVAL_S)


def _refusal_hint(status: Status) -> str | None:
    """Return where to find the remedy if the waiting instances need an operator."""
    if status.is_restoring:
        return None
    if status.has_lost_quorum:
        return f"No instance can join without a quorum. {status_hint(status.cluster)}"
    return status_hint(status.cluster) if status.is_start_refused else None


def _reasons(status: Status) -> Iterator[str]:
    """Yield what delays the cluster: the controller's current step, obstacles to launches, and unhealthy members."""
    plan = status.plan
    if not status.is_controller_running:
        name = status.cluster
        yield (
            f"The controller is not running. If it is disabled: etcd-aws enable {name}. Otherwise: etcd-aws logs {name}"
        )
    else:
        yield f"Controller: {plan.because}{detail_suffix(plan)}"
    if error := status.last_run_error:
        yield f"The controller's last run ended with an error: {error}"

    group = status.group
    if group and group["launch_error"]:
        yield f"AWS could not launch an instance: {group['launch_error']}"
    if has_failed_join(status):
        yield "A new instance did not become a member in time. For the remedy: etcd-aws explain JoinTimeout"
    if group and (suspended := set(group["suspended"]).intersection(LAUNCH_AND_TERMINATE)):
        yield f"Manual change: {suspension_obstacle(status.cluster, suspended)}"
    if hint := stopped_instances_hint(status) or _refusal_hint(status):
        yield hint
    if hint := waiting_refresh_hint(status):
        yield hint
    for members_are, cause in unhealthy_members(status.members or ()):
        yield f"{members_are} not ready: {cause}"

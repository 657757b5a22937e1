"""Saves a cluster's data before its instances are terminated, and names the members whose data is not saved."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Literal, NamedTuple

from boto3.session import Session
from botocore.exceptions import BotoCoreError

from etcd_aws_cluster.api.loss import possible_loss
from etcd_aws_cluster.api.payloads import MemberRow
from etcd_aws_cluster.api.restore import AcceptedLoss

from ..clock import Clock
from ..console import Consent
from ..errors import CommandError, NotFoundError
from .backups import BackupClient, ReplacedData
from .group import is_launched_and_staying, start_instances_command
from .health import SAVE_BY_HAND
from .status import Status, status_reader

if TYPE_CHECKING:
    from mypy_boto3_autoscaling.type_defs import AutoScalingGroupTypeDef

_MAX_ERROR_CHARS = 300
_SINCE_LAST_BACKUP = "what was written since the last backup"


class Unsaved(NamedTuple):
    """Instances that may hold writes that no snapshot has.

    Attributes:
        running: The instances on which etcd responds.
        others: The instances on which etcd does not respond, or whose state is unknown.
    """

    running: list[str]
    others: list[str]


class UnfencedSnapshot:
    """Takes a final snapshot without blocking writes, and gets the operator's consent to lose any data that it lacks.

    Attributes:
        accepted_loss: What the operator has agreed to lose so far.
    """

    def __init__(
        self, session: Session, cluster: str, consent: Consent, say: Callable[[str], object], clock: Clock
    ) -> None:
        self._backups = BackupClient(session, cluster, clock)
        self._read_status = status_reader(session, cluster, clock)
        self._consent = consent
        self._say = say
        # Every restore loses the writes after its restore point. A larger loss needs the operator's separate consent.
        self.accepted_loss = AcceptedLoss.LATER_WRITES

    def has_no_data_left(self, group: AutoScalingGroupTypeDef, earlier_status: Status | None) -> bool:
        """Whether every instance that could hold the cluster's data is terminated.

        A termination is final, so the status is read again only if ``earlier_status`` does not show that.
        """
        if earlier_status and _are_all_terminated(group, _members_in(earlier_status)):
            return True
        return _are_all_terminated(group, self._members())

    def take(
        self, group: AutoScalingGroupTypeDef, kind: Literal["manual", "replaced"] = "replaced"
    ) -> ReplacedData | None:
        """Take a final snapshot. If that fails and the operator agrees to continue without it, return None.

        The operator's agreement is recorded in ``accepted_loss``.

        Args:
            kind: How the snapshot is stored. A later restore of the latest data may select a ``manual`` snapshot, but
                uses a ``replaced`` snapshot only if the operator asks for it.

        Raises:
            CommandError: The operator did not agree. Nothing was changed.
        """
        try:
            final = self._backups.take_final(kind)
        except CommandError as error:
            self._say(f"The final snapshot of the cluster's data failed: {str(error)[:_MAX_ERROR_CHARS]}")
            members = self._members()
            # Members count too, because a new member receives the data before its instance is in service.
            instances_with_data = _in_group(group, [*_instances_that_served(group), *members])
            unsaved = self._report(instances_with_data, members)
            takes_no_backups = isinstance(error, NotFoundError)  # the stack has no backup function
            loss = "all data, because no backups are taken" if takes_no_backups else _SINCE_LAST_BACKUP
            self._consent.accept(f"lose {loss}", _remedy(unsaved, loss), error)
            self.accepted_loss = AcceptedLoss.UNSAVED_DATA
            return None

        self._say(f"Took a final snapshot of the cluster's data: {final.snapshot.name}")
        if final.members_differ:
            self._say("The members have different data. This snapshot is from only one member, and may be corrupt.")
        return final

    def accept_unread_members(self, group: AutoScalingGroupTypeDef, final: ReplacedData) -> None:
        """Have the operator agree to lose the data of the voters that did not respond during the final snapshot.

        Those voters may have newer data than the snapshot. The operator's agreement is recorded in ``accepted_loss``.

        Raises:
            CommandError: The operator did not agree. Nothing was changed.
        """
        unsaved = self.report_unsaved(group, final.unresponsive)
        if unsaved.running or unsaved.others:
            self._consent.accept("lose the data of these instances", _remedy(unsaved))
            self.accepted_loss = AcceptedLoss.UNREAD_MEMBERS

    def report_unsaved(self, group: AutoScalingGroupTypeDef, unresponsive: Collection[str]) -> Unsaved:
        """Warn that the ``unresponsive`` instances may hold writes that no backup has, and return these instances.

        Instances that are terminated or have left the group are omitted.
        """
        instances = _in_group(group, unresponsive)
        members = self._members() if instances else {}
        return self._report(instances, members)

    def _report(self, instances: list[str], members: Mapping[str, MemberRow]) -> Unsaved:
        """Warn that these instances may hold unsaved writes, and return them. Terminated ones are left out."""
        unsaved = _classify(instances, members)
        for instance in unsaved.running:
            self._say(f"{instance} is running, but its data could not be read. It may hold writes that no backup has.")
        for instance in unsaved.others:
            self._say(f"The data of {instance} could not be read. Its disk may hold writes that no backup has.")
        if stopped := _stopped_voters_of_a_majority(members):
            self._say(f"The quorum may return if you start the stopped instances: {start_instances_command(stopped)}")
        if unsaved.running or unsaved.others:
            self._say(SAVE_BY_HAND)
        return unsaved

    def _members(self) -> dict[str, MemberRow]:
        """Return the members by instance ID, or no members if the status cannot be read.

        The documented IAM policy for ``destroy`` does not allow reading the status.
        """
        try:
            return _members_in(self._read_status())
        except (CommandError, BotoCoreError):
            return {}


def _members_in(status: Status) -> dict[str, MemberRow]:
    return {member["instance"]: member for member in status.members or () if member["instance"]}


def _are_all_terminated(group: AutoScalingGroupTypeDef, members: Mapping[str, MemberRow]) -> bool:
    if not members or any(member["running"] for member in members.values()):
        return False

    staying = [instance["InstanceId"] for instance in group["Instances"] if is_launched_and_staying(instance)]
    states = _states([*members, *staying], members)
    return possible_loss(states, has_snapshot=False).needs is AcceptedLoss.LATER_WRITES


def _stopped_voters_of_a_majority(members: Mapping[str, MemberRow]) -> list[str]:
    """Return the stopped voters' instances, if a quorum needs them and they would complete one.

    Starting fewer saves nothing, because an etcd that starts without a quorum sends no snapshot.
    """
    states = {instance: member["instance_state"] for instance, member in members.items() if member["role"] != "learner"}
    stopped = sorted(instance for instance, state in states.items() if state == "stopped")
    running_count = sum(state == "running" for state in states.values())
    majority = len(states) // 2 + 1
    return stopped if running_count < majority <= running_count + len(stopped) else []


def _classify(instances: list[str], members: Mapping[str, MemberRow]) -> Unsaved:
    """Split instances into those on which etcd responds, and the others. Terminated instances are left out."""
    unsaved = Unsaved(running=[], others=[])
    for instance in possible_loss(_states(instances, members), has_snapshot=True).instances:
        member = members.get(instance)
        if member is not None and member["running"]:
            unsaved.running.append(instance)
        else:
            unsaved.others.append(instance)
    return unsaved


def _states(instances: Collection[str], members: Mapping[str, MemberRow]) -> dict[str, str | None]:
    """Return the state of each instance. The status reports it only for members."""
    known_states = {instance: member["instance_state"] for instance, member in members.items()}
    return {instance: known_states.get(instance) for instance in instances}


def _in_group(group: AutoScalingGroupTypeDef, instances: Collection[str]) -> list[str]:
    return sorted(set(instances) & {instance["InstanceId"] for instance in group["Instances"]})


def _instances_that_served(group: AutoScalingGroupTypeDef) -> list[str]:
    """Return the instances that are past their launch, including those that are terminating."""
    instances = group["Instances"]
    return [instance["InstanceId"] for instance in instances if not instance["LifecycleState"].startswith("Pending")]


def _remedy(unsaved: Unsaved, loss: str = _SINCE_LAST_BACKUP) -> str:
    """Return how to continue despite unsaved data. Where etcd still responds, its data should be saved first."""
    if unsaved.running:
        return f"Save the data of {', '.join(unsaved.running)} first. To continue after that, add --force"
    if unsaved.others:
        return "If you have saved that data or do not need it, add --force"
    return f"If you accept losing {loss}, add --force"

"""Saves a cluster's data before its instances are terminated, and names the members whose data is not saved."""

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Literal, NamedTuple

from boto3.session import Session
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.loss import possible_loss
from etcd_aws_cluster.api.payloads import MemberRow
from etcd_aws_cluster.api.restore import AcceptedLoss
from etcd_aws_cluster.core.stored.stage import has_cluster

from ..clock import Clock
from ..console import Consent
from ..errors import CommandError, NotFoundError
from .backups import BackupClient, ReplacedData
from .group import is_launched_and_staying, start_instances_command
from .health import RESTORE_BY_HAND, SAVE_BY_HAND
from .record import read_record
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
        unrecorded: The instances on which the record has no member. A repaired record can lack the later members, and
            neither the backup function nor ``connect`` finds those.
    """

    running: list[str]
    others: list[str]
    unrecorded: list[str]

    @property
    def exists(self) -> bool:
        """Whether there is any such instance."""
        return bool(self.running or self.others or self.unrecorded)


class UnfencedSnapshot:
    """Takes a final snapshot without blocking writes, and gets the operator's consent to lose any data that it lacks.

    Args:
        restores_newest_data: Whether the operator wants the newest data back. It is then not enough to save a member's
            data by hand, because the command would not restore that file.

    Attributes:
        accepted_loss: What the operator has agreed to lose so far.
    """

    def __init__(
        self,
        session: Session,
        cluster: str,
        consent: Consent,
        say: Callable[[str], object],
        clock: Clock,
        *,
        restores_newest_data: bool = False,
    ) -> None:
        self._cluster = cluster
        self._ssm = session.client("ssm")
        self._restores_newest_data = restores_newest_data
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
            unsaved = self._report(instances_with_data, members, self._unrecorded(group))
            takes_no_backups = isinstance(error, NotFoundError)  # the stack has no backup function
            loss = "all data, because no backups are taken" if takes_no_backups else _SINCE_LAST_BACKUP
            self._consent.accept(f"lose {loss}", self._remedy(unsaved, loss), error)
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
        unsaved = self.report_unsaved(group, final)
        if unsaved.exists:
            self._consent.accept("lose the data of these instances", self._remedy(unsaved))
            self.accepted_loss = AcceptedLoss.UNREAD_MEMBERS

    def report_unsaved(self, group: AutoScalingGroupTypeDef, final: ReplacedData) -> Unsaved:
        """Warn of the instances that may hold writes that the final snapshot lacks, and return these instances.

        Instances that are terminated or have left the group are omitted.
        """
        instances = _in_group(group, final.unresponsive)
        members = self._members() if instances else {}
        unrecorded = [] if final.has_quorum else self._unrecorded(group)
        return self._report(instances, members, unrecorded)

    def _report(self, instances: list[str], members: Mapping[str, MemberRow], unrecorded: list[str]) -> Unsaved:
        """Warn that these instances may hold unsaved writes, and return them. Terminated ones are left out."""
        unsaved = _classify(instances, members, unrecorded)
        for instance in unsaved.running:
            self._say(f"{instance} is running, but its data could not be read. It may hold writes that no backup has.")
        for instance in unsaved.others:
            self._say(f"The data of {instance} could not be read. Its disk may hold writes that no backup has.")
        for instance in unsaved.unrecorded:
            self._say(
                f"{instance} is missing from the controller's record, and may hold writes that no backup has. "
                "To keep them, rescue its volume before you continue."
            )
        if unsaved.unrecorded:
            self._say("If you have just repaired the record and etcd has a quorum, wait a minute and run this again.")
        if stopped := _stopped_voters_of_a_majority(members):
            self._say(f"The quorum may return if you start the stopped instances: {start_instances_command(stopped)}")
        if unsaved.exists:
            self._say(RESTORE_BY_HAND if self._restores_newest_data else SAVE_BY_HAND)
        return unsaved

    def _remedy(self, unsaved: Unsaved, loss: str = _SINCE_LAST_BACKUP) -> str:
        """Return how to continue despite unsaved data. Where etcd may still run, its data should be saved first."""
        first_steps = []
        if unsaved.running:
            first_steps.append(f"Save the data of {', '.join(unsaved.running)} first.")
        if unsaved.unrecorded:
            first_steps.append(f"Rescue the volume of {', '.join(unsaved.unrecorded)} first.")

        if unsaved.exists and self._restores_newest_data:
            next_step = "To keep that data, restore it by hand. If you do not need it, add --force"
        elif first_steps:
            next_step = "To continue after that, add --force"
        elif unsaved.others:
            next_step = "If you have saved that data or do not need it, add --force"
        else:
            next_step = f"If you accept losing {loss}, add --force"
        return " ".join([*first_steps, next_step])

    def _unrecorded(self, group: AutoScalingGroupTypeDef) -> list[str]:
        """Return the instances that are past their launch and stay in the group, but have no member in the record."""
        try:
            record = read_record(self._ssm, self._cluster)
        except CommandError, BotoCoreError, ClientError:
            return []
        if not has_cluster(record):
            return []
        staying = {instance["InstanceId"] for instance in group["Instances"] if is_launched_and_staying(instance)}
        return sorted(staying - record.member_instances)

    def _members(self) -> dict[str, MemberRow]:
        """Return the members by instance ID, or no members if the status cannot be read.

        The documented IAM policy for ``destroy`` does not allow reading the status.
        """
        try:
            return _members_in(self._read_status())
        except CommandError, BotoCoreError:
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


def _classify(instances: list[str], members: Mapping[str, MemberRow], unrecorded: list[str]) -> Unsaved:
    """Split instances into those on which etcd responds, and the others. Terminated instances are left out."""
    unsaved = Unsaved(running=[], others=[], unrecorded=unrecorded)
    recorded = [instance for instance in instances if instance not in unrecorded]
    for instance in possible_loss(_states(recorded, members), has_snapshot=True).instances:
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

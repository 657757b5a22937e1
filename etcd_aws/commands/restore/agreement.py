"""Verifies and describes a restore point, and has the operator agree to the restore and its data loss."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from boto3.session import Session
from rich.filesize import decimal

from etcd_aws_cluster.api.clients import ROOT
from etcd_aws_cluster.api.payloads import Inspection, SnapshotUsers
from etcd_aws_cluster.api.record_summary import RecordSummary
from etcd_aws_cluster.api.restore import AcceptedLoss

from ...client.backups import BackupClient, ReplacedData, RestorePoint, Snapshot
from ...client.transfer import Transfers
from ...client.unfenced_snapshot import UnfencedSnapshot
from ...console import Consent
from ...errors import CommandError
from ...times import show_time
from .choice import LATEST
from .target import Target

_MAX_NAMED_USERS = 20


class Agreement(NamedTuple):
    """What the operator has agreed to.

    Attributes:
        snapshot: The verified snapshot that has the restore point's data.
        max_revision: An upper bound for the snapshot's revision. None if it is unknown.
        takes_over: The etcd users in the snapshot that declared clients will replace.
        replaced: The name of the snapshot that this command has taken of the old cluster. Empty if there is none.
    """

    point: RestorePoint
    snapshot: Snapshot
    max_revision: int | None
    takes_over: tuple[str, ...]
    accepted_loss: AcceptedLoss = AcceptedLoss.LATER_WRITES
    replaced: str = ""


class Negotiation:
    """Obtains the operator's confirmations for one restore.

    Attributes:
        typed: The restore point as the operator typed it.
        can_take_over: Whether declared clients can take over the snapshot's users. False for a restore by resizing.
    """

    def __init__(
        self,
        session: Session,
        target: Target,
        consent: Consent,
        *,
        typed: str,
        restart_notice: str | None,
        can_take_over: bool,
    ) -> None:
        self.typed = typed
        self.can_take_over = can_take_over
        self._target = target
        self._consent = consent
        self._restart_notice = restart_notice
        self._say = target.say
        self._backups = BackupClient(session, target.name)
        self._transfers = Transfers(session, target.name)
        self._final_snapshot = UnfencedSnapshot(session, target.name, consent, target.say)

    def agree(self, point: RestorePoint) -> Agreement:
        """Have the operator agree to a restore point. A running cluster accepts writes meanwhile.

        Raises:
            CommandError: The operator did not agree, or the restore cannot work. Nothing was changed.
        """
        self._target.refuse_kept_instances()
        if point.has_quorum:  # the live cluster has a quorum, so its final snapshot is taken later
            return self._agree_on(point)._replace(accepted_loss=self._accepted_loss())

        # A member that has survived may have newer data than the backups, so take its snapshot before asking.
        replaced = self._take_unfenced_snapshot()
        agreement = self._agree_on(self._newest_of(point, replaced))
        return agreement._replace(accepted_loss=self._accepted_loss(), replaced=_name_of(replaced))

    def save_without_fence(self, agreement: Agreement) -> Agreement:
        """Take the final snapshot of a running cluster without blocking its writes, for a restore by resizing.

        Return the agreement with that snapshot's name. If a surviving member's snapshot becomes the restore point,
        the operator has to agree again.

        Raises:
            CommandError: The snapshot failed, and the operator did not agree to continue. Nothing was changed.
        """
        if not agreement.point.has_quorum:
            return agreement  # the live cluster had no quorum, so agree() has dealt with its snapshot

        replaced = self._take_unfenced_snapshot()
        newest = self._newest_of(agreement.point, replaced)
        if newest is not agreement.point:  # the quorum was lost while the operator was confirming
            agreement = self._agree_on(newest)
        return agreement._replace(replaced=_name_of(replaced))

    def _accepted_loss(self) -> AcceptedLoss:
        """Return how much data the operator has agreed to lose."""
        if self._consent.is_forced:
            return AcceptedLoss.UNSAVED_DATA
        accepted = self._final_snapshot.accepted_loss
        if self.typed != LATEST and not accepted.includes(AcceptedLoss.UNREAD_MEMBERS):
            return AcceptedLoss.UNREAD_MEMBERS  # the operator has chosen to lose the newest writes
        return accepted

    def _agree_on(self, point: RestorePoint) -> Agreement:
        """Verify a restore point, describe it, and have the operator confirm it. Then store it, if it is an import."""
        with_changes = " with its changes" if point.needs_assembly else ""
        self._say(f"Verifying {point.name}{with_changes}.")
        snapshot, inspection = self._backups.verified(point, self._consent)
        if "users" in inspection and not self.can_take_over:
            inspection["users"] = _without_takeover(inspection["users"])

        for line in _describe(self._target.name, point, snapshot, inspection):
            self._say(line)
        if self._restart_notice:
            self._say(self._restart_notice)
        self._ask(point, inspection)

        if point.staged_from:
            snapshot = self._transfers.keep(snapshot)
            point = point._replace(snapshot=snapshot)
            self._say(f"Stored the import as {snapshot.name}")
        return Agreement(point, snapshot, inspection.get("revision"), _users_to_take_over(inspection))

    def _ask(self, point: RestorePoint, inspection: Inspection) -> None:
        """Have the operator confirm the restore, and accept each risk that the verification has found."""
        # At a prompt, the operator has just read about a CORRUPT alarm. With --yes, that alarm needs --force too.
        # A survivor is exempt: the runbook rebuilds a corrupt cluster from its one correct member, which has the alarm.
        if inspection.get("has_corrupt_alarm") and not point.is_survivor and not self._consent.asks:
            self._consent.accept("restore it", "Choose a snapshot from before the CORRUPT alarm, or add --force")

        origin = f" with the data of {point.origin}" if point.origin else ""
        self._consent.confirm(f"Type the cluster's name to replace its data{origin}: ")

        if point.suspects:
            self._say(f"These failed verification: {', '.join(point.suspects)}")
            self._consent.accept("restore them anyway", "Choose another time, or add --force")
        for risk in inspection.get("risks", ()):
            self._say(f"The new cluster will not work yet: {risk}.")
            self._consent.accept("restore now, and fix that afterwards", "Fix that first, or add --force")

    def _take_unfenced_snapshot(self) -> ReplacedData | None:
        """Take a snapshot of the data that is to be replaced, without a fence: writes are not blocked meanwhile.

        Without a quorum, a surviving member sends the snapshot.

        Returns:
            None if the record has no cluster, or if the snapshot has failed and the operator has accepted that.

        Raises:
            CommandError: Instances may have data that no snapshot has, and the operator did not agree to lose it.
        """
        record, unrecorded = self._target.record_and_unrecorded_instances()
        if record and record.has_cluster:
            return self._final_snapshot.take(self._target.group())

        # The backup function finds the members through the record, so it cannot take a snapshot.
        if unrecorded:
            self._accept_loss_of_unrecorded(record, unrecorded)
        return None

    def _accept_loss_of_unrecorded(self, record: RecordSummary | None, unrecorded: list[str]) -> None:
        """Have the operator agree to lose the data of instances that are in service although the record has no cluster.

        Raises:
            CommandError: The operator did not agree, or the restore could not finish with these instances.
        """
        # Without its record, a running cluster looks like one that has not formed.
        self._say(
            "The controller's record shows no running cluster, but these instances are in service, and can "
            f"have data that no snapshot has: {', '.join(unrecorded)}\nIf somebody has deleted the record, "
            f"first run: etcd-aws repair-record {self._target.name}"
        )
        if record and record.is_forming and not record.instances.issuperset(unrecorded):
            # The controller keeps members that its record does not list, so the restore would never finish.
            raise CommandError(
                "nothing was changed, because the controller does not know these instances, and a restore would "
                "wait forever for them to terminate"
            )
        self._consent.accept("lose that data", "If you do not need that data, add --force")

    def _newest_of(self, point: RestorePoint, replaced: ReplacedData | None) -> RestorePoint:
        """Return the restore point to use, and warn of members whose data could not be read.

        That is ``point``, unless the quorum is lost and the operator wants the latest data. Then it is the surviving
        member's snapshot, ``replaced``, unless that is known to be older.

        Raises:
            CommandError: An unresponsive member could have newer data, and the operator did not agree to lose it.
        """
        if replaced is None or replaced.has_quorum:
            return point
        if self.typed != LATEST:
            self._final_snapshot.report_unsaved(self._target.group(), replaced.unresponsive)
            return point

        if replaced.is_behind(point):
            self._say("There is no quorum. The backup is newer than the members that could be read, so it is restored.")
            newest = point
        else:
            self._say("There is no quorum. A surviving member has the newest data, so its snapshot is restored.")
            newest = RestorePoint(replaced.snapshot, replaced.snapshot.time, has_quorum=False, is_survivor=True)
        self._final_snapshot.accept_unread_members(self._target.group(), replaced)
        return newest


def _name_of(replaced: ReplacedData | None) -> str:
    return replaced.snapshot.name if replaced else ""


def _without_takeover(users: SnapshotUsers) -> SnapshotUsers:
    """Return the report for a restore in which declared clients replace no users, so that all stay as they are."""
    unmanaged = [*users["taken_over"], *users["unmanaged"]]
    return {**users, "taken_over": [], "unmanaged": unmanaged, "root_lacks_role": False}


def _users_to_take_over(inspection: Inspection) -> tuple[str, ...]:
    """Return the snapshot's users that the controller has to take over, which means to set them up as declared.

    They include root if it may lack the role root.
    """
    users = inspection.get("users")
    if users is None:
        return ()
    if users["root_lacks_role"] or not users["is_read"]:
        return (*users["taken_over"], ROOT)
    return tuple(users["taken_over"])


def _describe(cluster: str, point: RestorePoint, snapshot: Snapshot, inspection: Inspection) -> Iterator[str]:
    """Yield the summary that the operator reads before confirming the restore."""
    revision = f"revision {point.revision}, from backups of " if point.is_exact else ""
    yield f"{cluster} will have the data of {revision}{show_time(point.time)}."

    changes = f", with the changes up to revision {point.revision}" if point.needs_assembly else ""
    yield f"  Snapshot: {point.name}{changes}"
    yield f"  Origin:   {_describe_origin(point)}"

    keys = inspection.get("keys")
    count = "an unknown number of" if keys is None else f"{keys:,}"
    yield f"  Content:  {count} keys, {decimal(snapshot.bytes)}"
    if "users" in inspection:
        for line in _describe_users(inspection["users"]):
            yield f"  Users:    {line}"
    for check in inspection.get("skipped", ["This stack verifies only the checksum."]):
        yield f"  Skipped:  {check}"
    yield from point.notes
    yield from inspection.get("notes", ())

    may_lack_earlier_writes = point.complete_until not in {"", point.time}  # empty means unknown
    if may_lack_earlier_writes and not point.is_exact:
        time_of_day = point.complete_until[11:19]
        yield f"All later writes will be lost. Writes after {time_of_day} UTC may be missing too."
    else:
        yield "All later writes will be lost."
    yield "All instances are replaced, so etcd is unavailable for minutes."


def _describe_origin(point: RestorePoint) -> str:
    if point.origin is None:
        return "unknown to this stack"
    return f"{point.origin}, NOT this cluster" if point.origin else "this cluster"


def _describe_users(users: SnapshotUsers) -> Iterator[str]:
    """Yield what happens to the snapshot's hand-made users. A user is taken over if a declared client has its name."""
    taken_over = ", ".join(users["taken_over"])
    if not users["is_read"]:  # the snapshot was too large to read
        yield (
            "not read from the snapshot. Hand-made users keep their passwords and permissions, unless a declared "
            "client takes them over"
        )
        if taken_over:
            yield f"taken over if they are hand-made: {taken_over}. root gets the role root if it lacks that role"
        return

    if taken_over:
        yield f"taken over, which deletes their old passwords and permissions: {taken_over}"
    if unmanaged := users["unmanaged"]:
        more = " and more" if len(unmanaged) > _MAX_NAMED_USERS else ""
        yield f"unmanaged, with their old passwords and permissions: {', '.join(unmanaged[:_MAX_NAMED_USERS])}{more}"

    role = ", and gets the role root that it lacks" if users["root_lacks_role"] else ""
    if users["root_has_password"]:
        yield f"root has a password, which keeps working{role}"
    elif users["root_has_password"] is not None:  # None means that there is no user root
        yield f"root has no password{role}"

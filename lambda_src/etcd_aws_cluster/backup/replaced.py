"""The final snapshot of a cluster that a restore replaces (docs/contributing/decisions/0032).

A healthy cluster is treated as if it were stopped: a *fence* (an etcd alarm) stops all writes, and the snapshot is
verified. A cluster that is corrupt or has no quorum cannot be fenced, so the best available snapshot is taken without
a fence.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from ..api.payloads import TakenSnapshot
from ..core.errors import EtcdError
from ..core.etcd_alarms import write_fence
from ..core.model import InstanceId, MemberStatus
from ..core.ports import EtcdApi
from ..core.record import ClusterRecord, FinalSnapshot
from ..core.stage import current_attempt
from ..runtime.members import best_member, read_members
from ..runtime.telemetry import logger
from .divergence import data_differs, find_divergence
from .final import MembersDifferError, Take, stored_as, take_final
from .inspection import UnusableSnapshotError
from .unfenced import take_of_best_remaining

_NO_QUORUM = "There was no quorum, so the final snapshot is from the responding member with the newest data."
_CORRUPT = "The members had different data. The final snapshot is from only one member, and may be corrupt."
_MAX_FAILURE_CHARS = 500


@dataclass(frozen=True, kw_only=True)
class ReplacedCluster:
    """A cluster that a restore replaces.

    Attributes:
        voters: The instance of each voter, by its client URL.
        take_verified: Stores a snapshot of a member if it passes the inspection.
        take_unverified: Stores a snapshot of a member without inspecting it.
    """

    record: ClusterRecord
    etcd: EtcdApi
    voters: Mapping[str, InstanceId | None]
    take_verified: Take
    take_unverified: Callable[[MemberStatus], TakenSnapshot]

    def take_final_snapshot(self) -> FinalSnapshot:
        """Store the snapshot, and return what the controller needs to know about it.

        An etcd error leads to a second attempt, because a member or the quorum may have been lost meanwhile.
        """
        try:
            return self._take()
        except EtcdError as error:
            logger.warning("trying the final snapshot again", extra={"error": str(error)})
            return self._take()

    def _take(self) -> FinalSnapshot:
        """Stop writes and store a verified snapshot.

        If writes cannot be stopped, or if the verification fails, store an unverified snapshot instead.
        """
        statuses = self._read()
        if not _can_be_fenced(statuses):
            return self._take_unfenced(statuses)

        try:
            return take_final(self._attempt_number, self.etcd, list(self.voters), self.take_verified)
        except (UnusableSnapshotError, MembersDifferError) as error:
            return self._take_after_failed_verification(self._read(), failure=str(error))

    @property
    def _attempt_number(self) -> int:
        """The number that identifies the controller's current request for a final snapshot."""
        return current_attempt(self.record)

    def _read(self) -> Sequence[MemberStatus]:
        return read_members(self.etcd, self.voters)

    def _take_unfenced(self, statuses: Sequence[MemberStatus]) -> FinalSnapshot:
        """Store an unverified snapshot without stopping writes, because the cluster is corrupt or has no quorum."""
        divergence = find_divergence(self.etcd, statuses, self.record)
        members_with_correct_data = divergence.correct if divergence else ()
        sources = members_with_correct_data or statuses

        snapshot = take_of_best_remaining(sources, self.voters, self.take_unverified)
        had_quorum = snapshot.get("has_quorum", True)  # the key is only set without a quorum
        warning = _CORRUPT if had_quorum else _NO_QUORUM
        unresponsive_voters = tuple(snapshot.get("silent", ()))
        return replace(
            stored_as(self._attempt_number, snapshot),
            revision=max(status.revision or 0 for status in sources),
            is_fenced=False,
            unread=unresponsive_voters,  # these may have newer data than the snapshot
            skipped_checks=warning,
        )

    def _take_after_failed_verification(self, statuses: Sequence[MemberStatus], failure: str) -> FinalSnapshot:
        """Store an unverified snapshot of a member whose writes are stopped, and report the failure with it.

        If the operator continues the restore, this snapshot is the only copy of the old cluster's latest data.
        """
        fence = write_fence(self._attempt_number)
        fenced_members = [status for status in statuses if fence in (status.alarms or ())]
        member = best_member(fenced_members)
        snapshot = self.take_unverified(member)
        return replace(
            stored_as(self._attempt_number, snapshot),
            revision=member.revision,
            verification_error=failure[:_MAX_FAILURE_CHARS],
        )


def _can_be_fenced(statuses: Sequence[MemberStatus]) -> bool:
    """Whether writes can be stopped with an alarm: the cluster has a quorum, and is not corrupt."""
    return any(status.is_linearizable for status in statuses) and not data_differs(statuses)

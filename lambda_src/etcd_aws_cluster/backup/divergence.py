"""Snapshots of members whose data differ (docs/contributing/decisions/0025)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ..api.payloads import TakenSnapshot
from ..api.snapshots import REPLACED
from ..core.corruption import correct_data_hash, corrupt_voter_ids
from ..core.errors import SnapshotError
from ..core.etcd_alarms import is_corruption
from ..core.model import MemberStatus
from ..core.ports import EtcdApi
from ..core.record import ClusterRecord, FinalSnapshot
from ..core.view import alarms_of
from ..runtime.observe import with_hash
from .final import Take, take_from_any_member


class Divergence(NamedTuple):
    """The two sides of a cluster whose members have different data.

    Attributes:
        correct: The members with the correct data; empty if it is unknown which data is correct.
        suspect: The members with incorrect data; all members if it is unknown which data is correct.
    """

    correct: Sequence[MemberStatus]
    suspect: Sequence[MemberStatus]


def data_differs(statuses: Sequence[MemberStatus]) -> bool:
    """Whether etcd has raised an alarm because the members have different data."""
    return any(map(is_corruption, alarms_of(statuses)))


def find_divergence(etcd: EtcdApi, statuses: Sequence[MemberStatus], record: ClusterRecord) -> Divergence | None:
    """Split the members by whether their data is correct. Return None if etcd reports no corruption."""
    if not data_differs(statuses):
        return None

    statuses = [with_hash(etcd, status) for status in statuses]
    correct_hash = correct_data_hash(record, statuses)
    incorrect_member_ids = corrupt_voter_ids(record, statuses)
    if correct_hash is None:
        return Divergence(correct=(), suspect=statuses)
    return Divergence(
        correct=[status for status in statuses if status.data_hash == correct_hash],
        suspect=[status for status in statuses if status.member_id in incorrect_member_ids],
    )


def choose_source(
    etcd: EtcdApi, statuses: Sequence[MemberStatus], record: ClusterRecord, key: str
) -> tuple[Sequence[MemberStatus], str]:
    """Return the members that an ordinary snapshot may be taken from, and the S3 key to store it under.

    If the members' data differs and it is unknown whose is correct, any member may be used, but ``key`` is changed to
    ``REPLACED``. A restore never chooses a snapshot under that key by default, because its data may be corrupt.
    """
    divergence = find_divergence(etcd, statuses, record)
    if divergence is None:
        return statuses, key
    if divergence.correct:
        return divergence.correct, key
    return statuses, REPLACED


def take_diverged(
    attempt: int, divergence: Divergence, take_incorrect: Callable[[MemberStatus], TakenSnapshot], take_correct: Take
) -> FinalSnapshot:
    """Store a snapshot of each variant of the incorrect data, and a verified snapshot of the correct data.

    The result names a snapshot of the incorrect data, because that is the data that the controller will destroy. It
    also lists the checks that were skipped for the correct data.
    """
    if not divergence.correct:  # no member will be replaced, so nothing needs to be stored
        raise SnapshotError(
            "the members have different data, and it is unknown whose data is correct (see the alarm Corrupt)"
        )

    if not divergence.suspect:  # for example, because the member with the incorrect data does not respond
        raise SnapshotError(
            "etcd reports corruption, but no responding member has incorrect data, so there is no snapshot of that data"
        )

    # The incorrect data comes first: on a faulty disk it may fail in every attempt, and each attempt would otherwise
    # store the correct data again.
    member_by_hash = {status.data_hash: status for status in divergence.suspect}
    incorrect_snapshots = [take_incorrect(status) for status in member_by_hash.values()]
    reported = incorrect_snapshots[-1]

    _, _, skipped = take_from_any_member(divergence.correct, take_correct)
    return FinalSnapshot(
        attempt=attempt, key=reported["key"], version=reported["version"], skipped_checks=" ".join(skipped)
    )

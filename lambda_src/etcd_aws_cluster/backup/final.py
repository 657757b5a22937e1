"""Takes a stopping cluster's final snapshot, and reports it to the controller (docs/contributing/decisions/0024)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from ..api.payloads import TakenSnapshot
from ..core.errors import EtcdError, SnapshotError
from ..core.etcd_alarms import is_write_fence, write_fence
from ..core.model import DataHash, MemberStatus
from ..core.ports import EtcdApi, RecordStore
from ..core.quorum import majority
from ..core.record import ClusterRecord, FinalSnapshot
from ..core.releases import remembers_checksums
from ..core.stage import current_attempt, is_saving
from ..runtime.members import best_member, retry_while
from ..runtime.telemetry import logger
from .inspection import UnusableSnapshotError

Take = Callable[[MemberStatus], tuple[TakenSnapshot, Sequence[str]]]
"""Stores a member's snapshot, and returns it with the checks that were skipped. See ``Inspector.take``."""

_MAX_ERROR_CHARS = 500


class MembersDifferError(SnapshotError):
    """No majority of the members has the same data."""


def report_final(store: RecordStore, find: Callable[[ClusterRecord], FinalSnapshot]) -> None:
    """If the record's stage is Saving, get a final snapshot from ``find``, and store the result for the controller."""
    stored = store.read()
    record = stored.record
    if not is_saving(record):
        logger.info("no final snapshot is needed")
        return

    attempt = current_attempt(record)
    previous_result = stored.final_snapshot
    if previous_result and previous_result.attempt == attempt and previous_result.key:
        logger.info("the final snapshot is already stored")  # Lambda can deliver a request twice
        return

    store.write_final_snapshot(FinalSnapshot(attempt=attempt))  # shows that the attempt has started
    try:
        result = find(record)
    except Exception as error:  # noqa: BLE001 - whatever happens, the controller waits for a result
        logger.exception("no final snapshot")
        result = FinalSnapshot(attempt=attempt, error=f"{type(error).__name__}: {error}"[:_MAX_ERROR_CHARS])
    store.write_final_snapshot(result)


def take_final(attempt: int, etcd: EtcdApi, endpoints: Sequence[str], take: Take) -> FinalSnapshot:
    """Stop all writes, and store a verified snapshot of a member that has the data of a majority.

    Writes are stopped by a write fence: an etcd alarm that is unique to this attempt. Earlier fences are removed.

    Args:
        endpoints: The client URLs of all voters.
    """
    fence = write_fence(attempt)

    def read_voters() -> list[MemberStatus]:
        return [etcd.read(endpoint) for endpoint in endpoints]

    def is_fenced(status: MemberStatus) -> bool:
        return fence in (status.alarms or ())

    def any_lacks_fence(statuses: Sequence[MemberStatus]) -> bool:
        return any(status.is_linearizable and not is_fenced(status) for status in statuses)

    etcd.arm_alarm(best_member(read_voters()).endpoint, fence)
    statuses = retry_while(any_lacks_fence, read_voters)
    # A member that has applied the alarm has every write from before it, and etcd accepts none after it.
    fenced = [status for status in statuses if is_fenced(status)]

    member = best_member(fenced)
    earlier_fences = [alarm for alarm in member.alarms or () if alarm != fence and is_write_fence(alarm)]
    for earlier_fence in sorted(earlier_fences, key=str):
        etcd.disarm_alarm(member.endpoint, earlier_fence)

    sources, skipped_comparison = _with_data_of_majority(etcd, fenced, len(endpoints))
    source, snapshot, skipped_checks = take_from_any_member(sources, take)
    all_skipped_checks = " ".join([*skipped_comparison, *skipped_checks])
    return replace(stored_as(attempt, snapshot), revision=source.revision, skipped_checks=all_skipped_checks)


def stored_as(attempt: int, snapshot: TakenSnapshot) -> FinalSnapshot:
    """Return the result that reports a stored snapshot to the controller."""
    stored_at = int(datetime.fromisoformat(snapshot["time"]).timestamp())
    return FinalSnapshot(attempt=attempt, key=snapshot["key"], version=snapshot["version"], stored_at=stored_at)


def take_from_any_member(
    sources: Sequence[MemberStatus], take: Take
) -> tuple[MemberStatus, TakenSnapshot, Sequence[str]]:
    """Take a snapshot of each member in turn, until a snapshot passes the inspection.

    Returns:
        The member that it came from, the stored snapshot, and the checks that were skipped.
    """
    member = best_member(sources)
    try:
        return member, *take(member)
    except UnusableSnapshotError as error:
        others = [source for source in sources if source is not member and source.is_linearizable]
        if not others:
            raise
        logger.warning("trying another member", extra={"error": str(error)})
        return take_from_any_member(others, take)


def _with_data_of_majority(
    etcd: EtcdApi, statuses: Sequence[MemberStatus], voter_count: int
) -> tuple[Sequence[MemberStatus], Sequence[str]]:
    """Return the members that have the majority's data, and a warning if too few members could be compared.

    Raises:
        MembersDifferError: The members have different data, and no majority agrees.
    """

    def read_checksum(status: MemberStatus) -> DataHash | None:
        """Return the checksum of a member's data, or None if its etcd is too old for that or the call fails."""
        with suppress(EtcdError):
            if remembers_checksums(status.version):
                return etcd.hash_data(status.endpoint)
        return None

    with ThreadPoolExecutor(len(statuses)) as pool:
        checksums = list(pool.map(read_checksum, statuses))

    members_by_checksum: dict[DataHash, list[MemberStatus]] = {}
    for status, checksum in zip(statuses, checksums, strict=True):
        if checksum is not None:
            members_by_checksum.setdefault(checksum, []).append(status)
    groups = list(members_by_checksum.values())

    largest_group = max(groups, key=len, default=statuses)  # without any checksum, no member is ruled out
    if groups and len(largest_group) >= majority(voter_count):
        return largest_group, ()
    if len(groups) > 1:
        group_names = [", ".join(status.endpoint for status in group) for group in groups]
        differences = " differs from ".join(sorted(group_names))
        raise MembersDifferError(f"no majority of the members has the same data: {differences}")
    return largest_group, ["The members' data were not compared, because too few of them reported a checksum."]

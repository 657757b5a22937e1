"""Refuses a deployment that would lower etcd's quota below the size of the database. This module is pure."""

from collections.abc import Callable, Iterator, Sequence

from ...core.facts.etcd_alarms import is_no_space
from ...core.facts.model import MemberStatus
from ...core.observation.view import alarms_of

_MIB = 1024**2


def quota_problems(
    proposed_mib: int | None,
    deployed_mib: int | None,
    *,
    members: Callable[[], Sequence[MemberStatus]],
    saved_bytes: Callable[[], int],
    is_rollback: Callable[[], bool],
) -> Iterator[str]:
    """Yield the reason to refuse a new quota. Nothing is read unless the quota may be lower.

    Args:
        proposed_mib: The new quota. None if the properties lack it.
        deployed_mib: The current quota, or None for the same reason.
        members: Returns the status of each voter. There are none unless the record shows an existing cluster.
        saved_bytes: Returns the size of the snapshot with which a stopped cluster starts; 0 if it is not stopped.
    """
    if proposed_mib is None or (deployed_mib is not None and proposed_mib >= deployed_mib):
        return

    statuses = members()
    is_full = any(is_no_space(alarm) for alarm in alarms_of(statuses))
    is_stopped = not statuses
    if deployed_mib is None and (is_full or is_stopped):
        # The current quota is unknown, so this deployment might leave it unchanged. A refusal could then block
        # unrelated changes, because the data of a full or stopped cluster may exceed even the current quota.
        return

    largest_database = max((status.database_bytes or 0 for status in statuses), default=0)
    size = largest_database or saved_bytes()  # in a stopped cluster, no member reports a size
    if size > proposed_mib * _MIB and not is_rollback():
        yield (
            f"The database has {size // _MIB} MiB, so with etcd:quota_mib={proposed_mib} etcd would accept no writes. "
            "Keep the current quota, or first make the database smaller with `etcd-aws free-space`."
        )

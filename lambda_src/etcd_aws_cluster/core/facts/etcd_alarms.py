"""Distinguishes etcd's real alarms from write fences, the alarms that this project raises to block writes."""

from collections.abc import Iterable

from .model import EtcdAlarm, MemberId, MemberStatus
from .releases import REPORTS_ALARMS_SINCE, is_older_minor

NO_SPACE_KIND = "NOSPACE"
CORRUPT_KIND = "CORRUPT"
"""The kind of both a real corruption alarm and a write fence."""

_WRITE_FENCE_PREFIX = int.from_bytes(b"stop", "big")
"""The upper 32 bits of the member ID in the CORRUPT alarm that blocks writes for a final snapshot."""

CORRUPT_ALARM = EtcdAlarm(MemberId(0), CORRUPT_KIND)
"""The alarm that the controller raises. As in etcd's own check, the member ID 0 blames no particular member."""


def write_fence(attempt: int) -> EtcdAlarm:
    """Return the alarm that blocks writes while the final snapshot is taken.

    The alarm carries a made-up member ID that contains the attempt's number. A disarmed fence is never raised again, so
    an armed fence proves that nothing has been written since it was raised.
    """
    return EtcdAlarm(MemberId(_WRITE_FENCE_PREFIX << 32 | attempt), CORRUPT_KIND)


def is_write_fence(alarm: EtcdAlarm) -> bool:
    """Whether a CORRUPT alarm was only raised to block writes, and does not indicate corruption."""
    # Such an alarm carries a made-up member ID, whose upper 32 bits are a fixed prefix.
    return alarm.kind == CORRUPT_KIND and alarm.member_id >> 32 == _WRITE_FENCE_PREFIX


def is_no_space(alarm: EtcdAlarm) -> bool:
    """Whether an alarm means that a member's database is full."""
    return alarm.kind == NO_SPACE_KIND


def is_corruption(alarm: EtcdAlarm) -> bool:
    """Whether an alarm means that the members' data differs. To be safe, unknown alarms count too."""
    return not is_no_space(alarm) and not is_write_fence(alarm)


def can_see_write_fence(statuses: Iterable[MemberStatus]) -> bool:
    """Whether none of these members is too old to report a write fence. Nothing would ever disarm an unseen fence."""
    return not any(is_older_minor(status.version, REPORTS_ALARMS_SINCE) for status in statuses)

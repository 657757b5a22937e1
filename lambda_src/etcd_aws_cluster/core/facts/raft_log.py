"""Which members have caught up with the raft log."""

from collections.abc import Sequence

from .model import MemberStatus

_MAX_LAG = 1000
"""A member counts as caught up if it lags by at most this many log entries. A busy etcd applies them in 0.1 s."""


def caught_up(statuses: Sequence[MemberStatus]) -> Sequence[MemberStatus]:
    """Return the members whose raft log is not far behind the most advanced member's."""
    highest_index = max((status.raft_index for status in statuses), default=0)
    return [status for status in statuses if highest_index - status.raft_index <= _MAX_LAG]

"""How a member fails: it does not respond, or it keeps restarting."""

from enum import StrEnum

FAILING_STARTS = 5
"""A member counts as failed after this many starts. Its first start, a reboot and a restart by hand are fewer."""
STARTS_WINDOW_MIN = 30
"""For how long a start counts."""
TOO_MANY_STARTS = f"started etcd {FAILING_STARTS} times within {STARTS_WINDOW_MIN} minutes"


class Symptom(StrEnum):
    """What a function saw when it tried to read a member's status. Each symptom has a different remedy.

    The status reports these codes, so they must not change.
    """

    SLOW = "slow"
    """etcd runs, but a login or a quorum read timed out. The member is healthy if another quorum read succeeded."""
    HANGS = "hangs"
    """The connection opens, so the network works, but etcd does not respond. It is frozen, or out of open files."""
    UNREACHABLE = "unreachable"
    """No connection opens. The host is down, or the network is blocked. Clients may still reach the member."""
    REFUSED = "refused"
    """The host is up, and etcd is not running."""
    NO_LEADER = "no_leader"
    """etcd runs, and reports that it knows no leader."""
    NO_CREDENTIALS = "no_credentials"
    """The function could not get its certificate or its password. That says nothing about the member."""
    LOGIN_REJECTED = "login_rejected"
    """etcd rejected the function's user. That says nothing about the member."""

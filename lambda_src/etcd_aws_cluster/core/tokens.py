"""Which clients can hang after a restore or a start (docs/contributing/decisions/0033-tokens.md)."""

from collections.abc import Iterable

from ..api.clients import Client
from ..api.payloads import Status

_MANUAL = "docs/clients.md#clients-with-a-password"


def password_clients(clients: Iterable[Client]) -> list[str]:
    """Return the names of the clients that may log in with a password."""
    names = set()
    for client in clients:
        if not client.user:
            # Its certificate names no user, so only a password can identify it to etcd. We know it by its IAM role.
            names.add(client.role)
        elif client.has_password:
            names.add(client.user)
    return sorted(names)


def restart_notice(status: Status) -> str | None:
    """Return a notice about the clients that may need a restart after a restore or a start, or None if none does.

    The status may be from before or after that event, and from a stack of any release.
    """
    if not _may_have_issued_tokens(status):
        return None

    clients = status.get("password_clients")
    if clients is None:  # the clients are unknown, whereas an empty list means that none has a password
        return (
            "Clients that log in with a password may need a restart, because their requests can hang while they use "
            f"an old login token ({_MANUAL})."
        )
    if not clients:
        return None
    return (
        f"These clients may need a restart: {', '.join(clients)}. If they log in with a password, their requests can "
        f"hang while they use an old login token ({_MANUAL})."
    )


def _may_have_issued_tokens(status: Status) -> bool:
    """Whether etcd may have issued login tokens, because authentication is enabled in etcd or in the settings."""
    authentication = status.get("authentication", {"enabled": None, "setting": None})
    is_unknown = authentication["enabled"] is None and authentication["setting"] is None
    if is_unknown:
        return status["users"]  # True if the Lambda functions have an etcd user, which suggests authentication
    return bool(authentication["enabled"] or authentication["setting"])

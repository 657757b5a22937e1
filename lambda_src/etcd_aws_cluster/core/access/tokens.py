"""Which clients can hang after a restore or a start (docs/contributing/decisions/0033-tokens.md)."""

from collections.abc import Iterable

from ...api.clients import Client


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

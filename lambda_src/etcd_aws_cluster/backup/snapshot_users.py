"""What a restore would do with the etcd users in a snapshot (docs/users.md#restore-and-import)."""

from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from ..api.clients import ROOT, Client
from ..api.payloads import SnapshotUsers
from ..core.access.users import OWNED, managed_users

if TYPE_CHECKING:
    from ..snapshot.mvcc import Database, StoredUser

_MAX_LISTED_USERS = 200


def foreign_users(database: Database) -> Mapping[str, StoredUser]:
    """Return a snapshot's user root, and its users that were not created by this project's controller."""
    roles = database.roles()
    users = database.all_users()
    # For each user that the controller creates, it also creates the role OWNED + the user's name.
    return {name: user for name, user in users.items() if name == ROOT or OWNED + name not in roles}


def describe_users(foreign: Mapping[str, StoredUser] | None, clients: Sequence[Client]) -> SnapshotUsers:
    """Report what a restore would do with root, and with a snapshot's users that the controller has not created.

    Such a user is *taken over* if a declared client has its name: the controller then manages it as that client. The
    other users stay unmanaged.

    Args:
        foreign: Those users, by name. None if the snapshot was not read, so that any declared user may be taken over.
    """
    declared: Collection[str] = managed_users(clients)
    if foreign is None:
        return SnapshotUsers(
            taken_over=list(declared), unmanaged=[], root_has_password=None, root_lacks_role=False, is_read=False
        )

    root = foreign.get(ROOT)
    return SnapshotUsers(
        taken_over=sorted(name for name in foreign if name in declared),
        unmanaged=sorted(name for name in foreign if name not in declared and name != ROOT)[:_MAX_LISTED_USERS],
        root_has_password=root.has_password if root else None,
        root_lacks_role=root is not None and not root.is_root,
        is_read=True,
    )

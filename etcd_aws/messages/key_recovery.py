"""The commands and the advice that ``history`` and ``restore-keys`` print for an operator's next step."""

import shlex
from argparse import Namespace
from collections.abc import Sequence
from enum import Enum, auto

from rich.filesize import decimal

from etcd_aws_cluster.api.key_names import show
from etcd_aws_cluster.api.payloads import SpaceShortage
from etcd_aws_cluster.api.quota import RAISE_QUOTA

_PUNCTUATION = (".", ",", ":")


class Storage(Enum):
    """The safest place that is known to have the values to restore."""

    HISTORY = auto()
    UNVERSIONED_BACKUP = auto()
    BACKUP = auto()


_RISKS = {
    Storage.HISTORY: (
        "The values to restore may be only in etcd's history, where a compaction can discard them soon. etcd-aws "
        "free-space would do that at once."
    ),
    Storage.UNVERSIONED_BACKUP: (
        "The values to restore are in a snapshot without versioning, which the next snapshot can overwrite. Restore "
        "the keys soon, and do not run etcd-aws backup or free-space first."
    ),
}


def cluster_command_line(name: str, options: Namespace) -> str:
    """Return an etcd-aws command line for the same cluster, quoted for a shell."""
    return shlex.join(["etcd-aws", name, options.cluster])


def command_line(name: str, options: Namespace, key: str, flags: Sequence[str]) -> str:
    """Return an etcd-aws command line for a key or a prefix in the same cluster, quoted for a shell."""
    if not key.isprintable():  # a line break would split the command
        key = show(key.encode())

    if key.startswith("-"):  # without --, the key would be read as an option
        return shlex.join(["etcd-aws", name, *flags, "--", options.cluster, key])

    quoted_key = shlex.quote(key)
    if quoted_key.endswith(_PUNCTUATION):  # within a sentence, it would seem to end the command
        quoted_key = f"'{key}'"
    return f"{cluster_command_line(name, options)} {quoted_key} {shlex.join(flags)}"


def risk_of_waiting(storage: Storage) -> list[str]:
    """Return a line on what can destroy the values to restore, or no line if they are safe."""
    return [_RISKS[storage]] if storage in _RISKS else []


def how_to_make_room(options: Namespace, storage: Storage) -> str:
    """Return how to get space for a restore. ``free-space`` drops etcd's history, and stores a snapshot."""
    if storage is not Storage.BACKUP:
        return f"To make room, {RAISE_QUOTA}."

    free_space = cluster_command_line("free-space", options)
    return (
        f"A backup has the values to restore, so you can make room by dropping etcd's history:\n{free_space}\n"
        f"If that is not enough, {RAISE_QUOTA}."
    )


def shortage_warning(shortage: SpaceShortage, *, has_deletions: bool) -> str:
    """Return the warning that a restore may not fit into the database."""
    subject = "these changes, including the deletions," if has_deletions else "these values"
    remainder = "unfinished" if has_deletions else "with keys missing"
    return (
        f"Warning: {subject} need about {decimal(shortage['min_needed_bytes'])} to "
        f"{decimal(shortage['max_needed_bytes'])}, and etcd's database has room for {decimal(shortage['free_bytes'])}. "
        f"If they do not fit, the restore stops {remainder}, and clients may soon fill the rest of the database."
    )


def newer_keys_hint(cluster: str, replaced: str) -> str:
    """Return how to get keys back that a restore of the whole cluster has reverted, given its final snapshot."""
    return (
        "If the restore has reverted another application's keys too, get its newer keys back by their prefix:\n"
        f"  etcd-aws restore-keys {cluster} PREFIX --prefix --at {replaced}"
    )

"""The status's table of instances and members. A ``?`` marks an unknown value."""

from __future__ import annotations

from collections.abc import Iterator

from rich.filesize import decimal
from rich.table import Table

from etcd_aws_cluster.api.payloads import InstanceRow, MemberRow

from ..client.status import Status
from ..times import between
from .joining import is_booting

_MEMBER_COLUMNS = ("MEMBER", "ROLE", "LAG", "SYNC", "UPTIME", "DB SIZE", "LIVE DATA", "CERT EXPIRES")
_COLUMNS = ("INSTANCE", "ZONE", "ADDRESS", "LIFECYCLE", *_MEMBER_COLUMNS)


def member_table(status: Status) -> Table:
    """Return the table, with the failed members in red."""
    table = Table(*_COLUMNS, box=None, pad_edge=False, header_style="bold")
    for instance, member in _rows(status):
        has_failed = member is not None and not member["healthy"] and not is_booting(status, member)
        table.add_row(*_cells(status, instance, member), style="red" if has_failed else "")
    return table


def _rows(status: Status) -> Iterator[tuple[InstanceRow, MemberRow | None]]:
    """Yield the group's instances with their members, and then the members whose instance is not in the group."""
    members = {member["instance"]: member for member in status.members or ()}
    for instance in status.instances:
        yield instance, members.get(instance["id"])

    instances_in_group = {instance["id"] for instance in status.instances}
    for member in status.members or ():
        if member["instance"] not in instances_in_group:
            yield {"id": member["instance"], "zone": None, "address": None, "lifecycle": None}, member


def _cells(status: Status, instance: InstanceRow, member: MemberRow | None) -> Iterator[str]:
    """Yield the cells of a row, in the order of ``_COLUMNS``."""
    yield instance["id"] or "?"
    yield instance["zone"] or "?"

    if member is None:
        yield instance["address"] or "?"
        yield instance["lifecycle"] or "?"
        placeholder = "?" if status.members is None else "-"
        yield from [placeholder] * len(_MEMBER_COLUMNS)
        return

    yield instance["address"] or member["address"] or "?"
    states = [instance["lifecycle"]]
    if member["instance_state"] != "running":
        states.append(member["instance_state"])
    yield ", ".join(filter(None, states)) or "?"

    yield member["id"] or "?"
    yield _role(status, member)
    yield "?" if member["behind"] is None else str(member["behind"])
    sync_ms = member.get("sync_ms")
    yield "?" if sync_ms is None else f"{sync_ms:.1f} ms"
    started_at = member.get("started_at")
    # The host's clock can be ahead of the function's.
    yield "?" if started_at is None else between(min(started_at, status.observed_at), status.observed_at)
    yield "?" if member["database_bytes"] is None else decimal(member["database_bytes"])
    yield "?" if member["used_bytes"] is None else decimal(member["used_bytes"])
    expires_at = member["certificate_ends_at"]
    yield "?" if expires_at is None else between(status.observed_at, expires_at)


def _role(status: Status, member: MemberRow) -> str:
    if member["healthy"]:
        return member["role"]
    condition = "joining" if is_booting(status, member) else "unhealthy"
    return f"{condition} {member['role']}"

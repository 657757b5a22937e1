"""The status's lines on members that respond, but need attention."""

from __future__ import annotations

from collections.abc import Iterator

from rich.text import Text

from etcd_aws_cluster.api.payloads import MemberRow
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.releases import downgrade_warning
from etcd_aws_cluster.core.restarts import TOO_MANY_STARTS

from ..client.status import Status
from ..times import to_minute

_OPEN_FILES_WARNING_PERCENT = 80


def describe_member_warnings(status: Status) -> Iterator[Text]:
    """Yield restarts, slow logins, open files near their limit, and a downgrade that was begun."""
    members = status.members or ()
    yield from _restarts(status)

    slow = [_name(member) for member in members if member["healthy"] and member.get("symptom") == Symptom.SLOW]
    if slow:
        yield Text(
            f"Logins are slow on {', '.join(sorted(slow))}. Compare the members in the column SYNC", style="yellow"
        )
        yield Text("  Then:  etcd-aws explain docs/runbook.md#a-member-is-slow")

    for member in members:
        percent = member.get("open_files_percent") or 0
        if percent >= _OPEN_FILES_WARNING_PERCENT:
            yield Text(f"{_name(member)} uses {percent:.0f} % of its limit of open files", style="yellow")
            yield Text("  Then:  etcd-aws explain docs/runbook.md#a-client-leaks-connections")

    # etcd raises the cluster's version to its oldest member's, unless a downgrade keeps it lower. A member that does
    # not respond may still run the older version, so that would prove nothing.
    older_versions = {member.get("older_cluster_version") for member in members}
    if len(older_versions) == 1 and (version := older_versions.pop()):
        yield Text(downgrade_warning(version), style="yellow")


def _restarts(status: Status) -> Iterator[Text]:
    for member in status.restarting:
        yield Text(f"{member['instance']} keeps restarting: it {TOO_MANY_STARTS}", style="red")
        if member["obstacle"]:
            yield Text(f"  No new replacement begins, because {member['obstacle']}")
    if status.restarting:
        yield Text("  Then:  etcd-aws explain docs/runbook.md#a-member-keeps-restarting")

    if replaced := status.restart_replacement:
        when = to_minute(replaced["at"])
        yield Text(f"At {when}, {replaced['instance']} was replaced because it kept restarting", style="yellow")


def _name(member: MemberRow) -> str:
    return member["instance"] or member["address"] or "?"

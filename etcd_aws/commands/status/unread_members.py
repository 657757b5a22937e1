"""The status's lines on an attached group's members that the controller has never read."""

from collections.abc import Iterator

from rich.text import Text

from ...client.status import Status
from ...times import to_minute


def describe_unread_members(status: Status) -> Iterator[Text]:
    """Yield until when each such member is kept, how to make it readable, and how to replace it if it is dead."""
    running = {member["instance"] for member in status.members or () if member["running"]}
    for member in status.unread:
        instance_id = member["instance"]
        yield Text(
            f"The controller has never read {instance_id}, perhaps because of a wrong setting. So it waits two hours, "
            f"until {to_minute(member['kept_until'])}, before it replaces the instance. That wait ends if AWS reports "
            "the instance's failure, or if a new instance waits to join",
            style="yellow",
        )
        yield Text("  If its etcd is running: etcd-aws explain docs/attach.md#if-etcd-cannot-be-read")
        if instance_id in running:
            continue
        yield Text("  If it is really dead, put the agent into the group's user data, and then replace the instance:")
        yield Text(f"    aws autoscaling set-instance-health --health-status Unhealthy --instance-id {instance_id}")

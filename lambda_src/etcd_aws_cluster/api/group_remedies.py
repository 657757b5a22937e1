"""The AWS CLI commands that free an Auto Scaling group, as the command and the functions advise them."""

from collections.abc import Collection


def cancel_refresh_command(group_name: str) -> str:
    """Return the command that cancels the group's instance refresh."""
    return f"aws autoscaling cancel-instance-refresh --auto-scaling-group-name {group_name}"


def suspension_obstacle(group_name: str, suspended: Collection[str]) -> str:
    """Return that these scaling processes are suspended, with the command that resumes them."""
    return (
        "processes of the group are suspended: aws autoscaling resume-processes --auto-scaling-group-name "
        f"{group_name} --scaling-processes {' '.join(sorted(suspended))}"
    )

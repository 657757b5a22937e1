"""The AWS CLI commands that free an Auto Scaling group, as the command and the functions advise them."""

from collections.abc import Collection


def cancel_refresh_command(group_name: str) -> str:
    """Return the command that cancels the group's instance refresh."""
    return f"aws autoscaling cancel-instance-refresh --auto-scaling-group-name {group_name}"


def resume_command(group_name: str, processes: Collection[str]) -> str:
    """Return the command that resumes these scaling processes."""
    return (
        f"aws autoscaling resume-processes --auto-scaling-group-name {group_name} "
        f"--scaling-processes {' '.join(sorted(processes))}"
    )


def suspension_obstacle(group_name: str, suspended: Collection[str]) -> str:
    """Return that these scaling processes are suspended, with the command that resumes them."""
    return f"processes of the group are suspended: {resume_command(group_name, suspended)}"

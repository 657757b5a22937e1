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


def terminate_command(instance_id: str) -> str:
    """Return the command with which an operator has the group terminate and replace an instance."""
    return (
        f"aws autoscaling terminate-instance-in-auto-scaling-group --instance-id {instance_id} "
        "--no-should-decrement-desired-capacity"
    )


def terminate_loop(instance_ids: Collection[str]) -> str:
    """Return one line of shell that terminates exactly these instances, and none that AWS retains later."""
    return f"for id in {' '.join(instance_ids)}; do {terminate_command('$id')}; done"


def suspension_obstacle(group_name: str, suspended: Collection[str]) -> str:
    """Return that these scaling processes are suspended, with the command that resumes them."""
    return f"processes of the group are suspended: {resume_command(group_name, suspended)}"

"""Raises the ticket BackgroundTaskErrors while a lifecycle hook is broken."""

from ...api.group_problems import broken_hooks
from ...core.errors import ClusterError
from ...core.observation.view import View


def report_broken_hooks(view: View) -> None:
    """Raise an error that names each broken hook, with the command that repairs it."""
    problems = broken_hooks(view.group.problems)
    if problems:
        raise ClusterError("\n".join(map(str, problems)))

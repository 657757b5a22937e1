"""Runs the work that the controller does besides managing the members. ``tasks/`` has the tasks."""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from ..api.metrics import Metric
from ..core.observation.view import View
from ..runtime.telemetry import Telemetry


class BackgroundTask(NamedTuple):
    """Work that the controller does besides managing the members, such as updating DNS.

    A task that fails does not block membership changes. The next run tries it again.

    Attributes:
        run_without_aws: What the task does in a run that cannot read AWS. It may publish metrics, but must change
            nothing.
    """

    name: str
    run: Callable[[View], None]
    run_without_aws: Callable[[View], None] = lambda _: None


def run_tasks(
    tasks: Iterable[BackgroundTask], view: View, telemetry: Telemetry, *, is_aws_unreadable: bool = False
) -> None:
    """Run each task, and report the tasks that fail."""
    for task in tasks:
        run = task.run_without_aws if is_aws_unreadable else task.run
        try:
            run(view)
        except Exception as error:  # noqa: BLE001 - not even a bug in a task may block membership changes
            telemetry.warning(f"{task.name} failed", error, Metric.BACKGROUND_TASK_ERRORS)

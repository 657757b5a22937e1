"""Background tasks never block membership changes."""

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.controller.reconcile import BackgroundTask
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.core.observation.view import View
from tests.world import World


class Counting:
    """Remembers how many instances were desired in each view."""

    def __init__(self) -> None:
        self.desired: list[int] = []
        self.task = BackgroundTask("counting", lambda view: self.desired.append(view.group.desired))


def failing(name: str, error: Exception) -> BackgroundTask:
    """Return a task that fails."""

    def run(_view: View) -> None:
        raise error

    return BackgroundTask(name, run)


def test_a_failing_task_is_logged_and_blocks_neither_the_cluster_nor_the_next_task() -> None:
    world, counting = World(), Counting()
    world.background_tasks = (failing("failing", AwsError("no")), counting.task)
    world.live(minutes=5)
    assert world.is_as_desired()
    assert set(counting.desired) == {3}
    assert world.telemetry.counts[Metric.BACKGROUND_TASK_ERRORS] == len(counting.desired)
    assert "failing failed: no" in world.telemetry.warnings


def test_not_even_a_bug_in_a_task_blocks_the_cluster() -> None:
    world, counting = World(), Counting()
    broken = failing("broken", KeyError("oops"))
    world.background_tasks = (broken, counting.task)
    world.live(minutes=5)
    assert world.is_as_desired()
    assert counting.desired
    assert "broken failed: 'oops'" in world.telemetry.warnings


def test_tasks_run_when_aws_has_been_read_and_at_the_end_of_a_run() -> None:
    world, counting = World(), Counting()
    world.live(minutes=5)
    world.background_tasks = (counting.task,)
    world.run()
    assert len(counting.desired) == 2

"""One run of the controller: its background tasks, when it ends, and what it logs.

Also tests lambda_src/etcd_aws_cluster/controller/background.py,
lambda_src/etcd_aws_cluster/controller/run_timer.py and
lambda_src/etcd_aws_cluster/controller/decision_log.py.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.controller import reconcile
from etcd_aws_cluster.controller.background import BackgroundTask
from etcd_aws_cluster.core.errors import AwsError, InvariantViolationError
from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.core.observation.view import View
from etcd_aws_cluster.core.rules.actions import Act, Reason, RemoveMember
from tests.world import POLL_INTERVALS, World, formed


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


def test_a_run_without_changes_reads_the_group_and_the_record_once() -> None:
    world = formed()
    before = world.group.calls + world.store.calls
    changes = len(world.etcd.changes)
    report = world.run()
    assert report is not None
    assert (report.decision, report.steps) == ("Settled", 1)
    assert (world.group.calls + world.store.calls) - before == {"read": 2}
    assert len(world.etcd.changes) == changes


def test_an_action_that_would_break_a_safety_rule_stops_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """The planner is replaced by one that removes any member: the second check must stop it."""
    world = formed()
    victim = world.cluster().voters[0].member_id
    monkeypatch.setattr(reconcile, "plan", lambda *_: Act(action=RemoveMember(victim), reason=Reason.INSTANCE_LEAVING))
    with pytest.raises(InvariantViolationError, match="INV-4: the voter's instance"):
        world.run()
    assert len(world.voters()) == 3


def test_a_run_ends_before_its_shutdown_margin() -> None:
    world = World(desired=3)
    world.group.advance()
    for instance_id in world.group.held(Transition.LAUNCHING):
        world.boots[instance_id] = False
    started = world.clock.monotonic()
    report = world.run()
    assert report is not None
    assert report.reason == "FORMING"
    assert timedelta(seconds=world.clock.monotonic() - started) <= timedelta(seconds=50)


def test_a_run_does_not_begin_a_slow_step_that_would_outlast_it():
    world = formed()
    read = world.etcd.read

    def read_slowly(endpoint):
        world.clock.sleep(3)
        return replace(read(endpoint), members=None)

    world.etcd.read = read_slowly
    began = world.clock.monotonic()
    world.run(run_s=POLL_INTERVALS.shutdown_margin.total_seconds() + 12)

    assert world.clock.monotonic() - began < 12


def test_a_decision_is_logged_with_the_status_of_each_member() -> None:
    world = World(desired=3)
    world.live(minutes=3)
    silent = world.group.in_service()[2]
    endpoints = {str(i): f"http://{world.group.instances[i].private_ip}:2379" for i in world.group.in_service()}
    world.etcd.hang(endpoints[silent])
    world.telemetry.facts.clear()
    world.run()

    facts = world.telemetry.facts[0]
    cluster = world.cluster()
    roles = {v.name: "leader, healthy" if v.member_id == cluster.leader_id else "healthy" for v in cluster.voters}
    ids = {v.name: f"{v.member_id:x}" for v in cluster.voters}
    assert facts["members"] == {
        endpoints[name]: f"{ids[name]} of {cluster.cluster_id:x}: {roles[name]}" for name in roles if name != silent
    }
    assert list(facts["errors"]) == [endpoints[silent]]  # type: ignore[call-overload]
    assert facts["record"] == "existing, generation 1"
    assert facts["instances"] == dict.fromkeys(world.group.in_service(), "InService")


def test_a_decision_is_logged_without_a_record() -> None:
    world = World(desired=3)
    world.run()
    assert world.telemetry.facts[0]["record"] == "none"
    assert world.telemetry.facts[0]["members"] == {}

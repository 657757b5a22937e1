"""The function from its event to its log and its metrics; behind it the real controller on fakes.

Also tests lambda_src/etcd_aws_cluster/core/errors.py.
"""

import io
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.controller import wiring
from etcd_aws_cluster.controller.events import EventFilter
from etcd_aws_cluster.controller.function import handle, reconcile
from etcd_aws_cluster.controller.reconcile import Reconciler, RunReport
from etcd_aws_cluster.controller.wiring import Controller
from etcd_aws_cluster.core.errors import GroupGoneError, InvariantViolationError, RecordError
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.runtime.telemetry import Telemetry, logger, metrics
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_group import FakeGroup
from tests.fakes.fake_membership import FakeEtcd
from tests.fakes.fake_store import FakeStore
from tests.support.lambda_harness import LambdaHarness
from tests.unit.controller.queue_events import batch, terminated
from tests.world import FakeBackups


@dataclass
class Function:
    """The function with its controller on fakes, and what came out of it."""

    controller: Controller
    group: FakeGroup
    out: io.StringIO

    def runs(self) -> None:
        """Have a message come."""
        reconcile(self.controller, lambda: 5.0)

    def when_running(self, run: Callable[[Callable[[], float]], RunReport]) -> None:
        """Have something else than the controller run."""
        self.controller = self.controller._replace(run=run)

    def lines(self, message: str) -> list[dict[str, Any]]:
        """Return the log lines of that message."""
        lines = [json.loads(line) for line in self.out.getvalue().splitlines()]
        return [line for line in lines if line["message"] == message]

    def published(self) -> dict[str, float]:
        """Return the metrics of the run, but for counts of nothing."""
        sums = {name: sum(metric["Value"]) for name, metric in metrics.metric_set.items()}
        return {name: value for name, value in sums.items() if value}


def _fails_with(error: Exception) -> Callable[[Callable[[], float]], RunReport]:
    def run(time_left: Callable[[], float]) -> RunReport:
        raise error

    return run


@pytest.fixture
def function(monkeypatch: pytest.MonkeyPatch) -> Iterator[Function]:
    out = io.StringIO()
    monkeypatch.setattr(logger.registered_handler, "stream", out)
    monkeypatch.setattr(metrics.provider, "namespace", "Test")
    metrics.provider.clear_metrics()
    telemetry = Telemetry("etcd")
    clock = FakeClock()
    group = FakeGroup(clock, desired=0)
    store, etcd, policy = FakeStore(), FakeEtcd(), Policy()
    reconciler = Reconciler(
        etcd=etcd,
        group=group,
        store=store,
        reports=store.reports,
        backups=FakeBackups(store, etcd),
        clock=clock,
        policy=policy,
        telemetry=telemetry,
    )
    yield Function(Controller(reconciler.run, telemetry, EventFilter(clock)), group, out)
    metrics.provider.clear_metrics()


def test_a_failed_aws_call_is_logged_and_measured_and_does_not_fail_the_function(function: Function) -> None:
    function.group.fail_next("read")

    function.runs()

    assert function.published() == {"ReconcileErrors": 1}
    (line,) = function.lines("run failed")
    assert (line["level"], line["error_type"]) == ("WARNING", "AwsError")
    assert line["error"] == "read failed on order, without effect"


def test_an_invalid_claim_is_logged_and_counted(function: Function) -> None:
    function.when_running(_fails_with(RecordError("parameter /x/generations/1: the record is not JSON")))

    function.runs()

    assert function.published() == {"ReconcileErrors": 1}


def test_a_deleted_group_is_logged_and_counted(function: Function) -> None:
    function.when_running(_fails_with(GroupGoneError("there is no Auto Scaling group named 'etcd'")))

    function.runs()

    assert function.published() == {"RunsCompleted": 1, "ReconcileErrors": 1}
    (line,) = function.lines("the Auto Scaling group does not exist")
    assert line["level"] == "WARNING"


@pytest.mark.parametrize("error", [InvariantViolationError("INV-2"), KeyError("a bug")])
def test_an_unexpected_error_fails_the_function(function: Function, error: Exception) -> None:
    function.when_running(_fails_with(error))

    with pytest.raises(type(error)):
        function.runs()

    assert function.published() == {}


def test_a_decision_is_logged_as_json(function: Function) -> None:
    function.runs()

    (line,) = function.lines("decision")
    assert line["level"] == "INFO"
    assert {"kind", "reason", "detail", "desired", "instances"} <= line.keys()
    (run,) = function.lines("run")
    assert (run["decision"], run["reason"]) == (line["kind"], line["reason"])
    assert run["steps"] == 1


def test_the_last_value_of_a_gauge_and_the_sum_of_a_count_are_published(function: Function) -> None:
    telemetry = function.controller.telemetry
    for voters in (1, 2, 3):
        telemetry.gauge(Metric.VOTERS, voters)
        telemetry.count(Metric.MEMBERSHIP_CHANGES)

    telemetry.publish()

    assert function.published() == {"Voters": 3, "MembershipChanges": 3}


def test_a_run_without_errors_publishes_zero_errors(function: Function) -> None:
    function.runs()

    assert metrics.metric_set["ReconcileErrors"]["Value"] == [0]


def test_metrics_have_the_cluster_as_their_only_dimension(
    function: Function, capsys: pytest.CaptureFixture[str]
) -> None:
    function.runs()
    metrics.provider.flush_metrics()

    emf = json.loads(capsys.readouterr().out)
    (directive,) = emf["_aws"]["CloudWatchMetrics"]
    assert directive["Namespace"] == "Test"
    assert directive["Dimensions"] == [["cluster"]]
    assert emf["cluster"] == "etcd"
    assert emf["RunsCompleted"] == [1.0]
    assert {"DesiredMembers", "QuorumLost", "ChangesRefused"} <= emf.keys()


@pytest.fixture
def deployed(monkeypatch: pytest.MonkeyPatch) -> Iterator[LambdaHarness]:
    deployed = LambdaHarness(monkeypatch)
    deployed.configure(shutdown_margin_s=deployed.context.remaining_s)  # no time is left to retry a failed call
    wiring.controller.cache_clear()
    yield deployed
    wiring.controller.cache_clear()


def test_a_message_makes_the_function_reconcile_and_print_its_metrics(
    function: Function, deployed: LambdaHarness, capsys: pytest.CaptureFixture[str]
) -> None:
    throttling = ClientError({"Error": {"Code": "Throttling", "Message": "Rate exceeded"}}, "DescribeAutoScalingGroups")
    with patch.object(deployed.group.api, "describe_auto_scaling_groups", side_effect=throttling):
        handle({"Records": [{"body": "not even JSON"}]}, deployed.context)

    reads = deployed.store.calls["read"]
    handle(batch(terminated("i-0f")), deployed.context)  # an instance of others: no call, and no metrics
    assert deployed.store.calls["read"] == reads

    handle({}, deployed.context)

    failed, looked = (json.loads(line) for line in capsys.readouterr().out.splitlines())
    assert failed["ReconcileErrors"] != [0.0]
    assert looked["RunsCompleted"] == [1.0]
    (line,) = function.lines("run failed")
    assert line["error"] == "DescribeAutoScalingGroups for orders failed: Throttling: Rate exceeded"
    assert line["function_request_id"] == deployed.context.aws_request_id

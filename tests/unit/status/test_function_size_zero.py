"""The status function reports why a cluster must not be stopped."""

from dataclasses import replace
from unittest.mock import MagicMock

from etcd_aws_cluster.status import function as status_function
from etcd_aws_cluster.status.function import obstacle_to_final_snapshot
from tests.support.lambda_harness import LambdaHarness
from tests.support.statuses import observed
from tests.world import formed


def test_the_status_function_reports_that_a_corrupt_cluster_must_not_be_stopped(monkeypatch):
    stack = LambdaHarness(monkeypatch)
    stack.clients["cloudwatch"] = MagicMock()
    monkeypatch.setattr(status_function, "stop_obstacle_in_settings", lambda *_: "")
    monkeypatch.setattr(status_function, "_read", lambda _call: None)  # the optional facts from AWS
    assert status_function.handle({}, stack.context)["size_zero"] == ""

    stack.corrupt(0, 1)
    assert "different data" in status_function.handle({}, stack.context)["size_zero"]
    assert status_function.handle({}, stack.context)["size_zero_code"] == "data-differs"


def test_a_corrupt_cluster_must_not_be_stopped_unless_its_data_is_discarded():
    world = formed()
    assert obstacle_to_final_snapshot(observed(world)) is None

    world.damage(world.group.in_service()[0])
    view = observed(world)
    assert obstacle_to_final_snapshot(view) == "data-differs"

    discarded = replace(view, stored=replace(view.stored, discard_until=view.observed_at + 60))
    assert obstacle_to_final_snapshot(discarded) is None

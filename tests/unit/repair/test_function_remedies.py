"""The remedies that the repair function gives when it cannot carry out a step."""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.stored.record import RecordState
from etcd_aws_cluster.repair import function as repair_function
from tests.support.lambda_harness import LambdaHarness


def test_the_repair_function_explains_how_to_start_a_stopped_cluster(monkeypatch):
    stack = LambdaHarness(monkeypatch)
    stack.change_record(state=RecordState.RETIRED)
    assert "etcd-aws start orders" in repair_function.handle({"look": {}}, stack.context)["problem"]


@pytest.mark.parametrize(
    ("message", "remedy"),
    [
        ("etcdserver: mvcc: database space exceeded", "etcd-aws explain NoSpace"),
        ("etcdserver: corrupt cluster", "etcd-aws status"),
    ],
)
def test_the_repair_function_gives_a_remedy_for_an_alarm(monkeypatch, message, remedy):
    stack = LambdaHarness(monkeypatch)
    monkeypatch.setattr(repair_function.Repair, "look", Mock(side_effect=EtcdError(message, message)))
    assert remedy in repair_function.handle({"look": {}}, stack.context)["problem"]

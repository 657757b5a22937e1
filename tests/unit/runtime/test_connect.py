"""The clock, the clients and the session that the functions use."""

from typing import Any
from unittest.mock import MagicMock, Mock

import boto3.session
import pytest

from etcd_aws_cluster.repair import function as repair_function
from etcd_aws_cluster.runtime.connect import CLIENT_CONFIG, SystemClock
from etcd_aws_cluster.status import function as status_function
from tests.support.function_settings import read_settings
from tests.support.lambda_harness import LambdaHarness


def test_an_aws_call_that_hangs_ends_within_the_shutdown_margin() -> None:
    config: Any = CLIENT_CONFIG  # its options are attributes that the type does not have
    longest = config.retries["total_max_attempts"] * max(config.read_timeout, config.connect_timeout) + 1  # and a pause
    assert longest < read_settings().shutdown_margin.total_seconds()


def test_the_system_clock_does_not_run_backwards() -> None:
    clock = SystemClock()
    before, before_epoch = clock.monotonic(), clock.now()

    clock.sleep(0)

    assert clock.monotonic() >= before
    assert clock.now() >= before_epoch


@pytest.mark.parametrize("function", [status_function, repair_function], ids=["status", "repair"])
def test_a_second_invocation_creates_no_session(monkeypatch, function):
    """Waiting commands call these functions again and again, so a warm function reuses its session."""
    stack = LambdaHarness(monkeypatch)
    stack.clients["cloudwatch"] = MagicMock()
    monkeypatch.setattr(status_function, "stop_obstacle_in_settings", lambda *_: "")
    monkeypatch.setattr(status_function, "_read", lambda _call: None)  # the optional facts from AWS
    monkeypatch.setattr(repair_function.Repair, "look", lambda *_: {})
    create_session = Mock(wraps=boto3.session.Session)
    monkeypatch.setattr(boto3.session, "Session", create_session)

    function.handle({"look": {}}, stack.context)
    function.handle({"look": {}}, stack.context)

    create_session.assert_called_once()

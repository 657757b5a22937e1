"""Waiting commands call the status and repair functions again and again, so a warm function reuses its session."""

from unittest.mock import MagicMock, Mock

import boto3.session
import pytest

from etcd_aws_cluster.repair import function as repair_function
from etcd_aws_cluster.status import function as status_function
from tests.support.lambda_harness import LambdaHarness


@pytest.mark.parametrize("function", [status_function, repair_function], ids=["status", "repair"])
def test_a_second_invocation_creates_no_session(monkeypatch, function):
    stack = LambdaHarness(monkeypatch)
    stack.clients["cloudwatch"] = MagicMock()
    monkeypatch.setattr(status_function, "problem_of_size_zero", lambda *_: "")
    monkeypatch.setattr(status_function, "_read", lambda _call: None)  # the optional facts from AWS
    monkeypatch.setattr(repair_function.Repair, "look", lambda *_: {})
    create_session = Mock(wraps=boto3.session.Session)
    monkeypatch.setattr(boto3.session, "Session", create_session)

    function.handle({"look": {}}, stack.context)
    function.handle({"look": {}}, stack.context)

    create_session.assert_called_once()

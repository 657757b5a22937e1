"""Fixtures of the command's tests."""

from types import SimpleNamespace

import pytest

from etcd_aws.client import progress
from etcd_aws.client.functions import Function
from tests.unit.command.restore_stack import Stack


@pytest.fixture
def stack(monkeypatch):
    stack = Stack()
    monkeypatch.setattr(Function, "invoke", lambda _, **event: stack.invoke(**event))
    monkeypatch.setattr("etcd_aws.commands.restore.target.current_pause", lambda *_: None)
    monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda: stack.now, sleep=stack.sleep))
    return stack

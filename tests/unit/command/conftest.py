"""Fixtures of the command's tests."""

import pytest

from etcd_aws.client.functions import Function
from tests.unit.command.restore_stack import Stack


@pytest.fixture
def stack(monkeypatch):
    stack = Stack()
    monkeypatch.setattr(Function, "invoke", lambda _, **event: stack.invoke(**event))
    monkeypatch.setattr("etcd_aws.commands.restore.target.current_pause", lambda *_: None)
    return stack

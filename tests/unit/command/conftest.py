"""Fixtures of the command's tests."""

import os
from functools import cache

import pytest

from etcd_aws.__main__ import GROUPS
from etcd_aws.client.functions import Function
from etcd_aws.parser import Parser
from tests.fakes.fake_session import ScriptedSession
from tests.support.restore_stack import Stack
from tests.unit.command.command_harness import CommandHarness


@pytest.fixture(autouse=True)
def _no_credentials(monkeypatch):
    """Keep a real boto3 session from finding the contributor's account or asking the instance metadata service."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        monkeypatch.setenv(name, os.devnull)


@cache
def _parser_for(_region):
    """Return a parser. It reads the default of --region from the environment when it is built."""
    return Parser(GROUPS)


@pytest.fixture(autouse=True)
def _shared_parser(monkeypatch):
    """Building the parser takes longer than most commands."""
    monkeypatch.setattr("etcd_aws.__main__.Parser", lambda _groups: _parser_for(os.environ.get("AWS_REGION")))


@pytest.fixture
def stack(monkeypatch):
    stack = Stack()
    monkeypatch.setattr(Function, "invoke", lambda _, **event: stack.invoke(**event))
    monkeypatch.setattr("etcd_aws.commands.restore.target.current_pause", lambda *_: None)
    return stack


@pytest.fixture
def cluster(monkeypatch, capsys):
    return CommandHarness(monkeypatch, capsys)


@pytest.fixture
def aws(monkeypatch):
    """The session that the command gets. A test prepares each response."""
    session = ScriptedSession()
    monkeypatch.setattr("boto3.session.Session", lambda **_: session)
    return session

"""Fixtures of the command's tests."""

import os
from functools import cache

import pytest

from etcd_aws.__main__ import GROUPS
from etcd_aws.parser import Parser
from tests.fakes.fake_functions import FakeFunctions
from tests.fakes.fake_session import ScriptedSession
from tests.support.restore_stack import RestoreStack
from tests.unit.command.command_harness import CommandHarness

pytest.register_assert_rewrite("tests.unit.command.scenarios")


@cache
def _parser_for(_region):
    """Return one parser for each region, because a parser reads the default of --region when it is built."""
    return Parser(GROUPS)


@pytest.fixture(autouse=True)
def _shared_parser(monkeypatch):
    """Building the parser takes longer than most commands."""
    monkeypatch.setattr("etcd_aws.__main__.Parser", lambda _groups: _parser_for(os.environ.get("AWS_REGION")))


@pytest.fixture
def functions(monkeypatch):
    """The Lambda functions, for a test that needs neither ``cluster`` nor ``stack``. Those have their own."""
    functions = FakeFunctions()
    functions.install(monkeypatch)
    return functions


@pytest.fixture
def aws(monkeypatch):
    """The session that the command gets. A test prepares each response."""
    session = ScriptedSession()
    monkeypatch.setattr("boto3.session.Session", lambda **_: session)
    return session


@pytest.fixture
def cluster(monkeypatch, capsys):
    """A cluster of three members, with the shipped controller."""
    return CommandHarness(monkeypatch, capsys)


@pytest.fixture
def stack(monkeypatch):
    """A cluster without a controller, whose state the test sets."""
    return RestoreStack(monkeypatch)

"""What ``etcd-aws history`` says about how far it has looked. tests/contract has the search itself."""

import shlex
from types import SimpleNamespace

import pytest

from etcd_aws.__main__ import main
from etcd_aws.client.functions import Function
from etcd_aws.errors import CommandError

OLD_RESPONSE = {"changes": [], "oldest": 7, "notes": []}
"""Of release 0.4.0."""
REACH = {"searched_after": 41, "searched_since": "2026-01-17T03:00:07+00:00", "is_discarded": False}
ROW = {"first": 50, "last": 50, "deleted": 1, "overwritten": 0, "created": 0, "examples": [r"/app/\xfd"]}


class Stack:
    """The repair function, with a fixed response."""

    def __init__(self, capsys):
        self.response = OLD_RESPONSE | REACH | {"continue_at": "revision=41"}
        self.requests = []
        self._capsys = capsys

    def run(self, *arguments, exit_code=0):
        assert main(arguments) == exit_code
        return "".join(self._capsys.readouterr())

    def invoke(self, changes):
        if "at" in changes and "searched_after" not in self.response:
            raise CommandError("etcd-repair-orders failed: Repair.changes() got an unexpected keyword argument 'at'")
        self.requests.append(changes)
        return self.response


@pytest.fixture
def stack(monkeypatch, capsys):
    stack = Stack(capsys)
    session = SimpleNamespace(region_name="eu-west-1", client=lambda *_, **__: None)
    monkeypatch.setattr("boto3.session.Session", lambda **_: session)
    monkeypatch.setattr(Function, "invoke", lambda _, **event: stack.invoke(**event))
    return stack


@pytest.mark.parametrize("prefix", ["/app/", "", r"/it's a \xfd", "-dash"])
def test_an_unfinished_search_prints_its_range_and_the_command_that_continues_it(stack, prefix):
    output = stack.run("history", "--lines", "5", "--profile", "admin", "--", "orders", prefix)
    assert f"no change to keys that begin with '{prefix}' since 2026-01-17 03:00:07 UTC" in output

    (command,) = (line for line in output.splitlines() if line.startswith("etcd-aws history"))
    assert "--profile admin" in command
    stack.run(*shlex.split(command)[1:])
    assert stack.requests == [{"prefix": prefix, "most": 5}, {"prefix": prefix, "most": 5, "at": {"revision": 41}}]


def test_a_finished_search_reports_that_there_is_no_earlier_backup(stack):
    stack.response |= {"changes": [ROW], "continue_at": None}
    output = stack.run("history", "orders", "/app/")
    assert "Searched back to 2026-01-17 03:00:07 UTC" in output
    assert "There is no earlier backup that can be searched" in output
    assert "--at" not in output


def test_without_a_time_the_search_is_described_by_its_revision(stack):
    stack.response["searched_since"] = None
    assert "no change to keys that begin with '/app/' since revision 41" in stack.run("history", "orders", "/app/")


def test_discarded_data_is_not_restored_by_revision(stack):
    stack.response |= {"changes": [ROW], "is_discarded": True}
    output = stack.run("history", "orders", "/app/", "--at", "2026-01-17T03:00")
    assert "restore-keys orders /app/ --prefix --at TIME" in output
    assert "--before" not in output


def test_raw_bytes_are_sent_as_escapes(stack):
    stack.run("history", "orders", "/jfs\udcfd")
    assert stack.requests[0]["prefix"] == r"/jfs\xfd"


def test_an_older_stack_is_searched_as_far_back_as_it_supports(stack):
    stack.response = OLD_RESPONSE
    assert "only back to the cluster's last start" in stack.run("history", "orders", "/app/")
    assert "too old for --at" in stack.run("history", "orders", "/app/", "--at", "1 hour ago", exit_code=2)


@pytest.mark.parametrize("lines", ["0", "-1", "many"])
def test_history_refuses_fewer_than_one_line(lines, capsys):
    with pytest.raises(SystemExit, match="2"):
        main(["history", "orders", "/app/", "--lines", lines])
    assert f"--lines: got '{lines}', expected a whole number of 1 or more" in capsys.readouterr().err

"""Which pauses ``etcd-aws free-space`` ends. The rest is tested in the lab and with real etcd."""

from __future__ import annotations

from contextlib import nullcontext
from datetime import UTC, datetime
from typing import Any
from unittest.mock import MagicMock

import pytest

from etcd_aws.__main__ import main
from etcd_aws.client.functions import Function
from etcd_aws.client.pause import Pause
from etcd_aws.client.repair import RepairClient
from etcd_aws.commands import free_space
from tests.unit.aws.stubs import SESSION

UNTIL = datetime(2026, 12, 17, 4, tzinfo=UTC)
OURS = "etcd-aws free-space"


@pytest.mark.parametrize(
    ("before", "after", "calls"),
    [
        (None, OURS, ["pause", "resume"]),
        (OURS, OURS, ["pause", "resume"]),  # an interrupted command has left it
        ("disk test", "disk test", []),
        (None, "disk test", ["pause"]),  # a colleague has begun meanwhile
        (None, None, ["pause"]),
    ],
)
def test_free_space_ends_only_its_own_pause(
    monkeypatch: pytest.MonkeyPatch, before: str | None, after: str | None, calls: list[str]
) -> None:
    reasons, made = iter([before, after]), list[str]()

    def current(*_: Any) -> Pause | None:
        reason = next(reasons)
        return Pause(UNTIL, reason, "somebody") if reason else None

    monkeypatch.setattr(free_space, "current_pause", current)
    monkeypatch.setattr(free_space, "expected_pause", current)
    monkeypatch.setattr(free_space, "pause", lambda *_: made.append("pause"))
    monkeypatch.setattr(free_space, "resume", lambda *_: made.append("resume"))
    with free_space._paused(RepairClient(SESSION, "orders")):
        pass
    assert made == calls


def run_free_space(monkeypatch, *flags, look=(), usage=()):
    """Run the command with a function that adds these keys to its reports. Return the exit code and the events."""
    responses = {
        "look": {"members": [], "is_full": True, "revision": 1, **dict(look)},
        "free_space": {"finished": True},
        "usage": {"percent": 99, "is_whole": True, "prefixes": [], **dict(usage)},
    }
    events = {}

    def invoke(_function, **event):
        events.update(event)
        (step,) = event
        return responses[step]

    monkeypatch.setattr("boto3.session.Session", lambda **_: MagicMock())
    monkeypatch.setattr(Function, "invoke", invoke)
    monkeypatch.setattr(free_space, "_paused", nullcontext)
    return main(["free-space", "orders", "--yes", "--without-snapshot", "--region", "eu-west-1", *flags]), events


@pytest.mark.parametrize(
    ("usage", "code"), [({"accepts_writes": True}, 0), ({"accepts_writes": False}, 1), ({}, 0), ({"percent": 100}, 1)]
)
def test_success_is_reported_only_if_etcd_accepts_writes(monkeypatch, capsys, usage, code):
    assert run_free_space(monkeypatch, usage=usage)[0] == code
    assert ("etcd accepts writes again" in capsys.readouterr().out) is (code == 0)


@pytest.mark.parametrize(
    ("flags", "report", "sent"),
    [
        (["--force"], {"checks_memory": True}, {"force": True}),
        ([], {"checks_memory": True}, {"force": False}),
        (["--force"], {}, {}),
    ],
)
def test_force_is_sent_only_to_a_function_that_accepts_it(monkeypatch, flags, report, sent):
    _, events = run_free_space(monkeypatch, *flags, look=report)
    assert events["free_space"] == {"revision": 1, "done": [], **sent}

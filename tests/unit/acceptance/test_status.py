"""The acceptance run waits while ``etcd-aws status`` fails, but not after it has crashed."""

import os
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from acceptance.status import require_readable_status, status_problem


@pytest.fixture(autouse=True)
def _command_without_a_region(monkeypatch):
    """Without a region, the command calls nothing."""
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.delenv("AWS_REGION", raising=False)
    monkeypatch.delenv("AWS_DEFAULT_REGION", raising=False)


def test_a_refusal_is_a_problem_that_may_pass():
    assert "no region is set" in status_problem("orders", 3)


def test_a_crash_fails_the_step(tmp_path, monkeypatch):
    (tmp_path / "boto3.py").write_text("1 / 0")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))

    with pytest.raises(RuntimeError, match="ZeroDivisionError"):
        status_problem("orders", 3)


@pytest.mark.parametrize(
    ("script", "is_readable"),
    [("echo healthy", True), ("echo DEGRADED; exit 1", True), ("echo $ROLE is denied >&2; exit 2", False)],
)
def test_a_colleague_can_read_the_status_although_an_earlier_steps_alarm_lasts(tmp_path, script, is_readable):
    program = tmp_path / "etcd-aws"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)

    with nullcontext() if is_readable else pytest.raises(RuntimeError, match="colleague is denied"):
        require_readable_status("orders", {"PATH": str(tmp_path), "ROLE": "colleague"})

"""The acceptance run waits while ``etcd-aws status`` fails, but not after it has crashed."""

import os
import sys
from pathlib import Path

import pytest

from acceptance.status import status_problem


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

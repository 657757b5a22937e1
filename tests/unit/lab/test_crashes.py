"""The lab and the torture runs do not take a crash of ``etcd-aws`` for a refusal, which has the same exit code."""

import os
from types import SimpleNamespace

import pytest

from lab import Lab
from lab.crashes import CommandCrashedError, raise_if_crashed
from lab.torture.operator import ERRORS, Operator
from lab.torture.schedule import Schedule


def lab_with(environment):
    """Return as much of a lab as starting the command needs. Without a region, the command calls nothing."""
    return SimpleNamespace(state=SimpleNamespace(cluster="etcd"), operator_environment=lambda *_: environment)


@pytest.fixture
def crashing_lab(tmp_path):
    """A lab in which the command crashes while it imports boto3."""
    (tmp_path / "boto3.py").write_text("1 / 0")
    return lab_with(os.environ | {"PYTHONPATH": str(tmp_path)})


def test_the_lab_returns_a_refusal():
    without_region = {name: value for name, value in os.environ.items() if "REGION" not in name}

    refusal = Lab.try_etcd_aws(lab_with(without_region), "status")

    assert refusal.returncode == 2
    assert "no region is set" in refusal.stderr


def test_the_lab_raises_a_crash_as_an_error_that_nobody_retries(crashing_lab):
    with pytest.raises(CommandCrashedError, match="ZeroDivisionError") as crash:
        Lab.try_etcd_aws(crashing_lab, "status")

    assert not isinstance(crash.value, ERRORS)


def test_a_torture_run_raises_a_crash(crashing_lab):
    schedule = Schedule(seed=0, size=3, from_formation=False, faults=())
    operator = Operator(crashing_lab, SimpleNamespace(changed_at=0.0), None, None, schedule)

    with pytest.raises(CommandCrashedError):
        operator._command("resume")


def test_a_quoted_traceback_of_a_function_is_no_crash():
    quoted = 'Traceback (most recent call last):\n  File "/var/task/etcd_aws_cluster/status/function.py", line 8'

    raise_if_crashed(quoted)
    with pytest.raises(CommandCrashedError):
        raise_if_crashed(quoted.replace("etcd_aws_cluster/status/function.py", "etcd_aws/__main__.py"))

"""``make PYTHON=...`` takes effect although ``.venv`` exists."""

import os
import shutil
import subprocess

import pytest

from lab.paths import ROOT


def write_python(path, version):
    """Write a program that only reports a version, because the machine may have no second Python."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\necho Python {version}\n")
    path.chmod(0o755)


@pytest.fixture
def clone(tmp_path):
    """A clone that was installed with Python 3.11, on a machine whose ``python3`` is 3.15."""
    clone = tmp_path / "my clone"
    (clone / "lambda_src").mkdir(parents=True)
    for name in ("Makefile", "pyproject.toml", "requirements.txt", "lambda_src/requirements.txt"):
        shutil.copy(ROOT / name, clone / name)

    write_python(clone / "bin/python3", "3.15.1")
    for name in ("bin/python3.11", ".venv/bin/python", ".venv/bin/python3"):
        write_python(clone / name, "3.11.9")
    (clone / ".venv/.installed").touch()
    return clone


def install(clone, *arguments):
    """Run make in a shell that has activated ``.venv``."""
    environment = {"PATH": f"{clone}/.venv/bin:{clone}/bin:{os.environ['PATH']}"}
    command = ["make", ".venv/.installed", *arguments]
    return subprocess.run(command, cwd=clone, env=environment, capture_output=True, text=True, check=False)


def test_another_python_replaces_the_environment(clone):
    assert "python3 -m venv --clear .venv" in install(clone, "--dry-run", "PYTHON=python3").stdout


@pytest.mark.parametrize("arguments", [[], ["PYTHON=python3.11"], ["PYTHON=.venv/bin/python"]])
def test_the_environment_stays_unless_another_python_is_named(clone, arguments):
    assert "is up to date" in install(clone, "--dry-run", *arguments).stdout


def test_a_missing_python_is_reported_and_the_environment_stays(clone):
    result = install(clone, "PYTHON=python3.111")

    assert result.returncode != 0
    assert "python3.111: command not found" in result.stderr
    assert (clone / ".venv/.installed").exists()

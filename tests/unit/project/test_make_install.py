"""make installs with the Python that the user names, recovers from an interruption, and knows what needs Linux."""

import os
import shutil
import subprocess
import sys
import venv

import pytest

from lab.paths import ROOT


def write_program(path, script):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def write_python(path, version):
    """Write a program that only reports a version, because the machine may have no second Python."""
    refusal = 'case "$*" in *version_info*) exit 1;; esac' if version.startswith("3.11") else ""
    write_program(path, f'{refusal}\ncase "$*" in *version_info*) ;; *) echo Python {version};; esac')


@pytest.fixture
def clone(tmp_path):
    """A clone that was installed with Python 3.15, on a machine whose ``python3`` is 3.16."""
    clone = tmp_path / "my clone"
    (clone / "lambda_src").mkdir(parents=True)
    for name in (
        "Makefile",
        "package.json",
        "package-lock.json",
        "pyproject.toml",
        "requirements.txt",
        "requirements-dev.txt",
        "lambda_src/requirements.txt",
    ):
        shutil.copy(ROOT / name, clone / name)

    write_python(clone / "bin/python3", "3.16.0")
    for name in ("bin/python3.15", ".venv/bin/python", ".venv/bin/python3"):
        write_python(clone / name, "3.15.1")
    write_program(clone / "bin/pip", "echo installed outside the clone")
    (clone / ".venv/.installed").touch()
    return clone


def make(clone, *arguments):
    """Run make in a shell that has activated ``.venv``."""
    environment = {"PATH": f"{clone}/.venv/bin:{clone}/bin:{os.environ['PATH']}"}
    command = ["make", *arguments]
    return subprocess.run(command, cwd=clone, env=environment, capture_output=True, text=True, check=False)


def install(clone, *arguments):
    return make(clone, ".venv/.installed", *arguments)


def test_another_python_replaces_the_environment(clone):
    assert "python3 -m venv --clear .venv" in install(clone, "--dry-run", "PYTHON=python3").stdout


@pytest.mark.parametrize("arguments", [[], ["PYTHON=python3.15"], ["PYTHON=.venv/bin/python"]])
def test_the_environment_stays_unless_another_python_is_named(clone, arguments):
    assert "is up to date" in install(clone, "--dry-run", *arguments).stdout


@pytest.mark.parametrize("arguments", [[], ["PYTHON=python3"]])
def test_the_environment_is_replaced_if_its_python_finds_no_packages(clone, arguments):
    """A new minor version looks for the packages in another folder, so it sees an empty environment."""
    shutil.rmtree(clone / ".venv/bin")
    venv.create(clone / ".venv", symlinks=True)
    write_program(clone / "bin/python3", f'exec "{sys.executable}" "$@"')
    (clone / "etcd_aws").mkdir()

    assert "python3 -m venv --clear .venv" in install(clone, "--dry-run", *arguments).stdout


def test_an_environment_with_an_older_python_is_replaced(clone):
    write_python(clone / ".venv/bin/python", "3.11.9")

    assert "python3 -m venv --clear .venv" in install(clone, "--dry-run").stdout


def test_if_python3_is_older_the_required_version_is_used(clone):
    shutil.rmtree(clone / ".venv")
    write_python(clone / "bin/python3", "3.11.9")

    assert "python3.15 -m venv --clear .venv" in install(clone, "--dry-run").stdout


def test_without_the_required_python_one_line_says_how_to_get_it_and_the_environment_stays(clone):
    for name in ("bin/python3", ".venv/bin/python"):
        write_python(clone / name, "3.11.9")
    write_program(clone / "bin/python3.15", "exit 127")

    result = install(clone)

    message, _error_of_make = result.stderr.splitlines()
    assert "uv python install 3.15" in message
    assert (clone / ".venv/bin/python").exists()


def test_the_environment_is_replaced_if_its_python_is_gone(clone):
    (clone / ".venv/bin/python").unlink()

    assert "python3 -m venv --clear .venv" in install(clone, "--dry-run").stdout


def test_an_interrupted_replacement_is_repeated(clone):
    write_program(clone / "bin/python3", 'if [ "$2" = venv ]; then rm .venv/.installed; exit 130; fi')
    assert install(clone, "PYTHON=python3").returncode != 0

    assert "python3 -m venv --clear .venv" in install(clone, "--dry-run").stdout


def test_a_missing_python_is_reported_and_the_environment_stays(clone):
    result = install(clone, "PYTHON=python3.111")

    assert result.returncode != 0
    assert "python3.111 is missing or too old. Install Python 3.15" in result.stderr
    assert (clone / ".venv/.installed").exists()


@pytest.mark.parametrize(
    ("target", "option"),
    [(".venv/.installed", "--ignore-installed"), (".venv/.installed", "--reinstall"), (".venv/.dev", "--reinstall")],
)
def test_packages_are_reinstalled_only_after_an_interrupted_installation(clone, target, option):
    (clone / target).unlink(missing_ok=True)
    write_program(clone / ".venv/bin/uv", "exit 130")
    assert option not in install(clone, target).stdout

    write_program(clone / ".venv/bin/uv", "exit 0")
    assert option in install(clone, target).stdout

    (clone / target).unlink()
    assert option not in install(clone, target).stdout


def test_an_environment_without_the_pip_command_does_not_use_another_pip(clone):
    (clone / ".venv/.installed").unlink()
    write_program(clone / ".venv/bin/uv", "exit 0")

    result = install(clone)

    assert result.returncode == 0
    assert "installed outside the clone" not in result.stdout


@pytest.fixture
def clone_on_macos(clone):
    """A clone in which nothing is installed yet."""
    shutil.rmtree(clone / ".venv")
    write_program(clone / "bin/uname", "echo Darwin")
    return clone


@pytest.mark.parametrize("target", ["demo", "test", "verify", "lab-up"])
def test_outside_linux_the_lab_and_the_tests_are_refused_before_anything_is_installed(clone_on_macos, target):
    result = make(clone_on_macos, "--jobs=4", target)

    assert result.returncode != 0
    assert f"make {target} needs Linux" in result.stderr
    assert result.stdout == ""


@pytest.mark.parametrize("target", ["install", "dev", "check", "docs", "synth", "acceptance"])
def test_targets_without_the_lab_are_not_refused_outside_linux(clone_on_macos, target):
    result = make(clone_on_macos, "--dry-run", target)

    assert result.returncode == 0
    assert "uv pip install" in result.stdout

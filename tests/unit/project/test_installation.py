"""The project works in an editable installation, in a shallow clone, and in a download without git."""

import re
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from lab.paths import ROOT
from lab.setup import python_path
from tests.support import releases
from tests.support.project_files import project_files

PACKAGES = ("etcd_aws", "lambda_src/etcd_aws_cluster", "bootstrap_agent/etcd_aws_agent", "infra/etcd_aws_cdk")
FIND_PACKAGES = """
import importlib.util, sys
for name in sys.argv[1:]:
    print(importlib.util.find_spec(name).origin)
"""
FUNCTIONS_ONLY = {"cryptography", "h2"}
"""The functions' packages that ``make install`` leaves out. cryptography has no wheel for Intel Macs."""
IMPORT_WITHOUT = """
import importlib, pkgutil, sys
sys.modules.update(dict.fromkeys(sys.argv[1:]))  # None makes an import fail
for package in map(importlib.import_module, ["etcd_aws", "etcd_aws_cdk", "acceptance"]):
    for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
        importlib.import_module(module.name)
"""


def imported_folders(folder, environment):
    """Return the folders from which a new process imports the packages."""
    command = [sys.executable, "-c", FIND_PACKAGES, *(Path(package).name for package in PACKAGES)]
    origins = subprocess.check_output(command, cwd=folder, env=environment, text=True)
    return [Path(origin).resolve().parent for origin in origins.splitlines()]


def touch(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()


def packages_in(requirements_file):
    """Return the packages that a requirements file installs, also through the files that it includes."""
    text = (ROOT / requirements_file).read_text("utf-8")
    packages = set(re.findall(r"^\w[\w-]*", text, re.MULTILINE))
    for included_file in re.findall(r"^-r (.+)", text, re.MULTILINE):
        packages |= packages_in(included_file)
    return packages


def test_only_make_dev_installs_all_packages_of_the_functions():
    function_packages = packages_in("lambda_src/requirements.txt")

    assert function_packages - packages_in("requirements.txt") == FUNCTIONS_ONLY
    assert function_packages <= packages_in("requirements-dev.txt")


def test_the_command_the_construct_and_the_acceptance_run_need_no_package_that_make_install_leaves_out():
    command = [sys.executable, "-c", IMPORT_WITHOUT, *FUNCTIONS_ONLY]

    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    assert result.returncode == 0, result.stderr


def test_the_installed_packages_are_the_sources_and_no_copies(tmp_path):
    assert imported_folders(tmp_path, {}) == [ROOT / package for package in PACKAGES]


def test_the_sources_of_another_release_win_over_the_installed_packages(tmp_path):
    release = tmp_path.resolve() / "release"
    for package in PACKAGES:
        touch(release / package / "__init__.py")

    folders = imported_folders(tmp_path, {"PYTHONPATH": python_path(release)})

    assert folders == [release / package for package in PACKAGES]


def test_a_download_lists_its_files_without_what_was_installed_or_built(tmp_path):
    shutil.copy(ROOT / ".gitignore", tmp_path)
    for name in ("lab/demo.py", "lab/demo.pyc", "node_modules/cdk/index.js", "env/pyvenv.cfg", "env/bin/pip"):
        touch(tmp_path / name)

    assert project_files(tmp_path) == [".gitignore", "lab/demo.py"]


def test_without_history_a_test_of_an_earlier_release_is_skipped(tmp_path, monkeypatch):
    monkeypatch.setattr(releases, "commits", lambda: {"0.1.0": "0" * 40})

    with pytest.raises(pytest.skip.Exception, match="git fetch --unshallow"):
        releases.check_out("0.1.0", tmp_path / "release")


@pytest.mark.parametrize(("reason", "lines"), [(releases.NO_HISTORY, 1), ("needs root", 0)])
def test_the_summary_explains_those_skips_in_one_line(reason, lines, pytestconfig):
    report = SimpleNamespace(longrepr=("test_a.py", 1, f"Skipped: {reason}"))
    reporter = Mock(stats={"skipped": [report, report]})

    releases.pytest_terminal_summary(reporter)

    assert pytestconfig.pluginmanager.is_registered(releases)
    assert reporter.write_line.call_count == lines


def test_the_ci_script_fails_without_history(tmp_path):
    for name in (".ci/run", "docs/contributing/formats.md"):
        (tmp_path / name).parent.mkdir(parents=True)
        shutil.copy(ROOT / name, tmp_path / name)

    result = subprocess.run(["bash", tmp_path / ".ci/run"], capture_output=True, text=True, check=False)

    assert result.returncode == 1
    assert "git fetch --unshallow" in result.stderr

"""Each test file is run by a target of the Makefile and in CI, and plain ``pytest`` runs the tests of ``make test``."""

import os
import re
import subprocess
import sys

import pytest
import yaml

from lab.paths import ROOT
from lab.setup import python_path

TEST_FILES = set((ROOT / "tests").rglob("test_*.py"))
CI_JOBS = yaml.safe_load((ROOT / ".github/workflows/tests.yml").read_bytes())["jobs"].values()


def commands_of(*targets):
    """Return what make would run for these targets."""
    done = subprocess.run(
        ["make", "--dry-run", "--no-print-directory", *targets],
        cwd=ROOT,
        env={"PATH": os.environ["PATH"]},  # without the flags of the make that runs this test
        capture_output=True,
        text=True,
        check=True,
    )
    return {line for line in done.stdout.splitlines() if not line.startswith("make ")}


def files_in(paths):
    return {file for path in paths for file in TEST_FILES if file.is_relative_to(ROOT / path)}


def files_run_by(*targets):
    files = set()
    for command in commands_of(*targets):
        if re.search(r"\bpytest ", command):
            named_files = files_in(re.findall(r" (tests/\S+)", command))
            ignored_files = files_in(re.findall(r" --ignore=(\S+)", command))
            files |= named_files - ignored_files
    return files


def files_with(pattern):
    files = {file for file in TEST_FILES if re.search(pattern, file.read_text("utf-8"))}
    assert files, f"no test file has {pattern} any more"
    return files


def shell_commands(job):
    """Return the commands of a job of CI, for all values of its matrix."""
    commands = [step["run"] for step in job["steps"] if "run" in step]
    for name, values in job.get("strategy", {}).get("matrix", {}).items():
        commands = [command.replace(f"${{{{ matrix.{name} }}}}", value) for command in commands for value in values]
    return commands


def files_run_in_ci(jobs, *, as_root=False):
    targets = []
    for job in jobs:
        for command in shell_commands(job):
            if command.startswith("sudo ") or not as_root:
                _, _, arguments = command.partition("make ")
                targets += arguments.split()
    return files_run_by(*targets)


def test_each_test_file_is_run_by_a_target():
    # The last two need more than Python: root and apt, and micromamba.
    assert TEST_FILES - files_run_by("test", "verify", "hosts", "terraform") == set()


def test_ci_runs_each_test_file():
    assert TEST_FILES - files_run_in_ci(CI_JOBS) == set()


def test_ci_runs_as_root_the_tests_that_are_skipped_without_root():
    need_root = files_with(r"os\.geteuid\(\) != 0|not can_resolve\(\)|if not lab\.can_fill_disks")

    assert need_root - files_run_in_ci(CI_JOBS, as_root=True) == set(), "add them to ROOT_TESTS in the Makefile"


def test_ci_has_micromamba_for_the_tests_that_need_it():
    need_micromamba = files_with(r'shutil\.which\("micromamba"\)')
    jobs = [job for job in CI_JOBS if any("setup-micromamba" in step.get("uses", "") for step in job["steps"])]

    assert need_micromamba - files_run_in_ci(jobs) == set()


def test_the_tests_that_other_targets_skip_or_deselect_are_run():
    assert any(" -m sweep " in command for command in commands_of("verify-change"))


def test_a_large_machine_gets_at_most_eight_workers():
    commands = [command for command in commands_of("test", "verify") if " -n auto " in command]

    assert commands
    assert all(" --maxprocesses 8 " in command for command in commands)


def test_make_test_needs_no_etcd():
    assert [command for command in commands_of("test") if re.search(r"tools\.etcd|-m lab", command)] == []
    assert {file.relative_to(ROOT).parts[1] for file in files_run_by("test")} == {"unit", "promises", "synthesis"}


def test_plain_pytest_runs_the_files_of_make_test(pytestconfig):
    folders = [ROOT / path for path in pytestconfig.getini("testpaths")]
    assert {file for folder in folders for file in folder.rglob("test_*.py")} == files_run_by("test")


def test_each_target_names_its_tests():
    """Without a path, it would run only the tests of ``make test``."""
    commands = commands_of("test", "verify", "hosts", "terraform")
    assert [command for command in commands if re.search(r"\bpytest ", command) and " tests/" not in command] == []


@pytest.mark.parametrize(
    ("arguments", "selected"),
    [
        ([], ["plain"]),
        (["fast"], ["plain", "sweep"]),
        (["-msweep"], ["sweep"]),
        (["-m", ""], ["plain", "sweep"]),
    ],
)
def test_sweeps_are_left_out_only_without_a_path_and_a_mark(arguments, selected, tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\ntestpaths = fast\nmarkers = sweep\n")
    (tmp_path / "conftest.py").write_text("from tests.conftest import pytest_configure\n")
    (tmp_path / "fast").mkdir()
    (tmp_path / "fast" / "test_both.py").write_text(
        "import pytest\ndef test_plain(): ...\n@pytest.mark.sweep\ndef test_sweep(): ...\n"
    )

    collected = subprocess.check_output(
        [sys.executable, "-m", "pytest", "--collect-only", "--quiet", *arguments],
        cwd=tmp_path,
        env={"PATH": os.environ["PATH"], "PYTHONPATH": python_path(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        text=True,
    )

    assert re.findall(r"::test_(\w+)", collected) == selected

"""Each test file is run by a target of the Makefile."""

import os
import re
import subprocess

from lab.paths import ROOT

TEST_FILES = set((ROOT / "tests").rglob("test_*.py"))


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


def files_run_by(*targets):
    words = [word for command in commands_of(*targets) if re.search(r"\bpytest ", command) for word in command.split()]
    paths = [ROOT / word for word in words if word.startswith("tests/")]
    return {file for file in TEST_FILES if any(file.is_relative_to(path) for path in paths)}


def test_each_test_file_is_run_by_a_target():
    # The last two need more than Python: root and apt, and micromamba.
    assert TEST_FILES - files_run_by("test", "verify", "hosts", "terraform") == set()


def test_the_tests_that_other_targets_skip_or_deselect_are_run():
    assert any(" -m sweep " in command for command in commands_of("verify-change"))
    # Without that Python, the lab falls back to its own, and the test of the functions' Python is skipped.
    assert "python -m tools.function_python" in commands_of("lab-tests")


def test_make_test_needs_no_etcd():
    assert [command for command in commands_of("test") if re.search(r"tools\.etcd|-m lab", command)] == []
    assert {file.relative_to(ROOT).parts[1] for file in files_run_by("test")} == {"unit", "promises", "synthesis"}

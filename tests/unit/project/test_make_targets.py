"""Each test file is run by a target of the Makefile, and CI runs those targets."""

import os
import re
import subprocess

import yaml

from lab.paths import ROOT

TEST_FILES = set((ROOT / "tests").rglob("test_*.py"))
WORKFLOW = yaml.safe_load((ROOT / ".github/workflows/tests.yml").read_bytes())["jobs"]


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


def test_make_test_needs_no_etcd():
    assert [command for command in commands_of("test") if re.search(r"tools\.etcd|-m lab", command)] == []
    assert {file.relative_to(ROOT).parts[1] for file in files_run_by("test")} == {"unit", "promises", "synthesis"}


def test_the_workflow_runs_the_cdk_tests_the_explorer_and_the_demo_for_each_change():
    job = WORKFLOW["change"]
    targets = job["strategy"]["matrix"]["target"]

    assert "if" not in job
    assert job["steps"][-1] == {"run": "make ${{ matrix.target }}"}
    assert commands_of(*targets) == commands_of("test", "verify-change")
    assert {"infra", "explorer"} <= {file.relative_to(ROOT).parts[1] for file in files_run_by(*targets)}
    assert any("python -m lab.demo" in command for command in commands_of(*targets))


def test_the_ci_script_runs_all_of_make_verify_but_the_long_lab_tests():
    script = (ROOT / ".ci/run").read_text(encoding="utf-8")
    targets = set(" ".join(re.findall(r'"make --keep-going (.*)"', script)).split())

    assert "long-lab-tests" not in targets
    assert commands_of(*targets, "long-lab-tests") == commands_of("verify")


def test_the_workflow_runs_all_of_make_verify_in_its_two_parts():
    assert WORKFLOW["nightly"]["steps"][-1] == {"run": "make verify-nightly"}
    assert commands_of("verify-change", "verify-nightly") == commands_of("verify")


def test_the_workflow_boots_real_hosts_each_night():
    job = WORKFLOW["hosts"]

    assert job["if"] == WORKFLOW["nightly"]["if"]
    assert job["steps"][-1]["run"].endswith(" make hosts")
    assert "install --yes podman runc" in job["steps"][-2]["run"]  # without them, the container's tests are skipped

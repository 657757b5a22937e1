"""Runs the steps of the weekly workflow in examples/team, with real git and a stand-in for GitHub's CLI."""

import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
import yaml

from lab.paths import ROOT
from tests.support.release_server import RATE_LIMITED, RELEASES_PATH
from tests.unit.command.commands.pin.settings import NEW, NEWEST, OLD, pinned, write

WORKFLOW = yaml.safe_load((ROOT / "examples/team/patch-etcd.yml").read_bytes())
JOB = WORKFLOW["jobs"]["propose"]
# tests/end_to_end/test_project_upgrade.py runs the installation, which needs a package index.
_CHECKOUT, _SET_UP_PYTHON, _INSTALL, PIN, PROPOSE = JOB["steps"]
# A pull request is a file with its branch's name and its description. That name also serves as its number.
GH = """gh() (
  [ -n "$GH_TOKEN" ] && cd ~/pull-requests || exit 4
  case "$*" in
    "pr list --head "*) find . -name "$4" ;;
    "pr create --head "*" --title "*" --body "*) [ ! -e "$4" ] && echo "$8" >"$4" ;;
    "pr edit "*" --body "*) [ -e "$3" ] && echo "$5" >"$3" ;;
    *) exit 1 ;;
  esac
)
"""


def bash(commands, **variables):
    """Run commands as GitHub does with ``shell: bash``."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("GIT_", "GH_", "XDG_"))}
    environment = inherited | {"HOME": str(Path.cwd()), "GIT_CONFIG_NOSYSTEM": "1"} | variables
    return subprocess.check_output(["bash", "-eo", "pipefail", "-c", commands], env=environment, text=True)


def create_repository(settings_by_file):
    Path("pull-requests").mkdir()
    bash("git init origin")
    for name, settings in settings_by_file.items():
        write(settings, Path("origin", name))
    bash("cd origin; git add .; git -c user.name=User -c user.email=user@example.com commit -m Settings")


def run_job(entry=JOB["strategy"]["matrix"]["include"][0]):
    """Run the job for an entry of its matrix in a fresh checkout, and return its log."""
    runner = Path(tempfile.mkdtemp(dir=Path.cwd()))
    bash(f'git clone --depth 1 "file://$PWD/origin" {runner.name}/checkout')
    (runner / "checkout/.venv").symlink_to(sys.prefix)
    expressions = {
        "${{ github.token }}": "token",
        "${{ matrix.cluster }}": entry["cluster"],
        "${{ matrix.settings }}": entry["settings"],
    }

    log = ""
    for step in (PIN, PROPOSE):
        variables = {name: expressions[value] for name, value in (JOB["env"] | step["env"]).items()}
        log += bash(f"{GH}cd {runner.name}/checkout\n{step['run']}", RUNNER_TEMP=str(runner), **variables)
    return log


def pull_requests():
    return list(Path("pull-requests").iterdir())


def test_the_weekly_job_keeps_one_pull_request_with_the_newest_patch(github):
    create_repository({"etcd.json": pinned(OLD)})

    assert f"stays pinned to etcd {OLD}" in run_job()
    assert pull_requests() == []

    for version in (NEW, NEWEST):
        github.publish(version)
        run_job()
        (pull_request,) = pull_requests()
        assert json.loads(bash(f"git -C origin show {pull_request.name}:etcd.json")) == pinned(version, OLD)
        assert f"/releases/tag/v{version}" in bash(f"git -C origin log {pull_request.name}")
        assert f"/releases/tag/v{version}" in pull_request.read_text()

    github.overrides[RELEASES_PATH] = RATE_LIMITED
    with pytest.raises(subprocess.CalledProcessError, match="exit status 2"):
        run_job()


def test_each_cluster_gets_its_own_pull_request(github):
    clusters = [{"cluster_name": name, **pinned(OLD)} for name in ("orders", "users")]
    create_repository({"etcd.json": {"clusters": clusters}, "staging.json": pinned(OLD)})
    github.publish(NEW)

    run_job({"cluster": "orders", "settings": "etcd.json"})
    run_job({"cluster": "users", "settings": "etcd.json"})
    run_job({"cluster": "orders", "settings": "staging.json"})

    assert len(pull_requests()) == 3


def test_the_weekly_job_has_what_only_github_would_miss():
    assert WORKFLOW["permissions"] == {"contents": "write", "pull-requests": "write"}
    assert WORKFLOW["defaults"]["run"]["shell"] == "bash"
    assert "GH_TOKEN" in PIN["env"]


def test_no_snippet_for_a_settings_file_has_a_version_that_could_lower_a_pin():
    pages = [ROOT / "README.md", *ROOT.glob("docs/*.md")]

    assert [
        page.name for page in pages if re.search(r'etcd_version": |-c etcd:etcd_version', page.read_text("utf-8"))
    ] == []

"""Fails a run of the tests that has changed the machine: device files, mounts, installed packages.

Only root can change these, so the check runs only as root.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

_BEFORE = pytest.StashKey[set[str]]()
_CHANGES = pytest.StashKey[list[str]]()


def machine() -> set[str]:
    """The machine's device files with mode and owner, its mounts and its packages, a line each."""
    found = {f"mount {line.split(' ', 2)[2]}" for line in Path("/proc/self/mountinfo").read_text().splitlines()}
    for folder, folders, files in os.walk("/dev"):  # other programs create and delete files in these two
        folders[:] = [name for name in folders if name not in {"pts", "shm"}]
        for path in (Path(folder, name) for name in files):
            if not path.is_symlink():
                status = path.lstat()
                found.add(f"device {path} {status.st_mode:o} {status.st_uid}:{status.st_gid} {status.st_rdev}")
    if dpkg := shutil.which("dpkg-query"):
        packages = subprocess.run([dpkg, "--show"], capture_output=True, text=True, check=True).stdout
        found |= {f"package {line}" for line in packages.splitlines()}
    return found


def _is_enabled(config: pytest.Config) -> bool:
    return os.geteuid() == 0 and not hasattr(config, "workerinput")


def pytest_sessionstart(session: pytest.Session) -> None:
    """Remember what is there."""
    if _is_enabled(session.config):
        session.config.stash[_BEFORE] = machine()


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fail the run if the machine has changed. By now all workers and fixtures have ended."""
    before = session.config.stash.get(_BEFORE, None)
    if before is not None and (changed := before ^ (after := machine())):
        session.config.stash[_CHANGES] = [f"{'+' if line in after else '-'} {line}" for line in sorted(changed)]
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Say what has changed."""
    if changes := config.stash.get(_CHANGES, None):
        terminalreporter.section("FAILED: the machine is not as it was before the tests", red=True)
        for line in changes:
            terminalreporter.write_line(line)

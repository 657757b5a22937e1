"""Fails a run of the tests that has changed the machine: device files, mounts, installed packages.

Only root can change these, so the check runs only as root.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

_BEFORE = pytest.StashKey[set[str]]()
_CHANGES = pytest.StashKey[list[str]]()


def _machine_state() -> set[str]:
    """Return a line for each mount, device file and package."""
    return {*_mounts(), *_device_files(), *_packages()}


def _mounts() -> Iterator[str]:
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        _mount_id, _parent_id, description = line.split(" ", 2)
        yield f"mount {description}"


def _device_files() -> Iterator[str]:
    for folder, subfolders, files in os.walk("/dev"):
        # Other programs create and delete files in these two folders.
        subfolders[:] = [name for name in subfolders if name not in {"pts", "shm"}]
        for name in files:
            path = Path(folder, name)
            if not path.is_symlink():
                status = path.lstat()
                yield f"device {path} {status.st_mode:o} {status.st_uid}:{status.st_gid} {status.st_rdev}"


def _packages() -> list[str]:
    dpkg = shutil.which("dpkg-query")
    if not dpkg:
        return []
    listing = subprocess.run([dpkg, "--show"], capture_output=True, text=True, check=True).stdout
    return [f"package {line}" for line in listing.splitlines()]


def _is_enabled(config: pytest.Config) -> bool:
    """Whether this process runs as root, and is not one of xdist's workers."""
    return os.geteuid() == 0 and not hasattr(config, "workerinput")


def pytest_sessionstart(session: pytest.Session) -> None:
    """Record the machine's state before the first test."""
    if _is_enabled(session.config):
        session.config.stash[_BEFORE] = _machine_state()


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fail the run if the machine has changed. By now all workers and fixtures have ended."""
    before = session.config.stash.get(_BEFORE, None)
    if before is None:
        return

    after = _machine_state()
    changes = []
    for line in sorted(before ^ after):
        sign = "+" if line in after else "-"
        changes.append(f"{sign} {line}")
    if changes:
        session.config.stash[_CHANGES] = changes
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Print what has changed."""
    if changes := config.stash.get(_CHANGES, None):
        terminalreporter.section("FAILED: the machine is not as it was before the tests", red=True)
        for line in changes:
            terminalreporter.write_line(line)

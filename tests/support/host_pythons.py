"""The Pythons of this machine that a host's image may have."""

from __future__ import annotations

import glob
import os
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

VERSIONS = ("3.9", "3.10", "3.11", "3.12", "3.13", "3.14")


@cache
def python(version: str) -> str | None:
    """Return a Python of this version that runs, from PATH or from pyenv."""
    pyenv = os.environ.get("PYENV_ROOT") or Path("~/.pyenv").expanduser()
    # Path.glob fails where the folder is another user's.
    installed = sorted(glob.glob(f"{pyenv}/versions/{version}.*/bin/python"))  # noqa: PTH207
    candidates = [*installed, shutil.which(f"python{version}")]
    return next((path for path in candidates if path and _is(path, version)), None)


def host_pythons() -> list[str]:
    """Return the oldest and the newest that are here."""
    found = [path for version in VERSIONS if (path := python(version))] or [sys.executable]
    return sorted({found[0], found[-1]}, key=found.index)


def _is(path: str, version: str) -> bool:
    code = "import sys; print('%d.%d' % sys.version_info[:2])"
    try:
        done = subprocess.run([path, "-c", code], capture_output=True, text=True, check=False)
    except OSError:  # another user's
        return False
    return done.stdout.strip() == version

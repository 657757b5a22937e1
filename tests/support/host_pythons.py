"""Finds the installed Python versions that a host's image may have too."""

import glob
import os
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

_VERSIONS = ("3.9", "3.10", "3.11", "3.12", "3.13", "3.14", "3.15")


def host_pythons() -> list[str]:
    """Return the paths of the oldest and the newest installed version. If there is only one, return only its path."""
    paths = [path for version in _VERSIONS if (path := find_python(version))]
    if len(paths) > 1:
        return [paths[0], paths[-1]]
    return paths or [sys.executable]


@cache
def find_python(version: str) -> str | None:
    """Return a working Python of this version, from pyenv or from PATH."""
    pyenv = os.environ.get("PYENV_ROOT") or Path("~/.pyenv").expanduser()
    # Path.glob fails if the folder belongs to another user.
    from_pyenv = sorted(glob.glob(f"{pyenv}/versions/{version}.*/bin/python"))  # noqa: PTH207
    candidates = [*from_pyenv, shutil.which(f"python{version}")]
    return next((path for path in candidates if path and _has_version(path, version)), None)


def _has_version(path: str, version: str) -> bool:
    code = "import sys; print('%d.%d' % sys.version_info[:2])"
    try:
        result = subprocess.run([path, "-c", code], capture_output=True, text=True, check=False)
    except OSError:  # the program belongs to another user
        return False
    return result.stdout.strip() == version

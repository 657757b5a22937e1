"""Installs the Python on which the functions run in AWS: ``python -m tools.function_python``.

The lab then runs the functions on it, and otherwise on the Python that runs the lab. It is a link to a Python that this
machine has, or else conda-forge's build. Nothing outside the project changes.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

from etcd_aws_cdk.settings.model import Settings
from tools import conda_forge

RUNTIME: Final[str] = Settings.model_fields["function_runtime"].default
_VERSION: Final = RUNTIME.removeprefix("python")
_CACHE: Final = Path(__file__).parents[1] / ".cache"
LINK: Final = _CACHE / "function-python" / RUNTIME


def main() -> None:
    """Create the link, unless it exists."""
    if LINK.exists():
        return

    python = _find_on_machine() or _install_from_conda_forge()
    LINK.parent.mkdir(parents=True, exist_ok=True)
    LINK.unlink(missing_ok=True)  # its target may have been uninstalled
    LINK.symlink_to(python)


def _find_on_machine() -> Path | None:
    command = [sys.executable, "-m", "uv", "python", "find", "--system", "--no-project", f"cpython@{_VERSION}"]
    search = subprocess.run(command, capture_output=True, text=True, check=False)
    return None if search.returncode else Path(search.stdout.strip())


def _install_from_conda_forge() -> Path:
    if not shutil.which("micromamba"):
        sys.exit(f"The lab's tests need Python {_VERSION}. Run `uv python install {_VERSION}`, or install micromamba.")

    prefix = _CACHE / f"conda-{RUNTIME}"
    conda_forge.install(prefix, f"python={_VERSION}")
    return prefix / "bin" / RUNTIME


if __name__ == "__main__":
    main()

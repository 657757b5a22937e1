"""Installs the Python of the older Lambda runtime, for the labs that deploy it or an earlier release.

It is a link to a Python that this machine has, or else conda-forge's build. Nothing outside the project changes.
"""

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

from etcd_aws_cdk.settings.model import Settings
from tools import conda_forge

RUNTIME: Final[str] = Settings.model_fields["function_runtime"].default
OLDER_RUNTIME: Final = "python3.14"
"""Every release accepts this runtime."""
_VERSION: Final = OLDER_RUNTIME.removeprefix("python")
_CACHE: Final = Path(__file__).parents[1] / ".cache"
LINK: Final = _CACHE / "function-python" / OLDER_RUNTIME


def install() -> Path:
    """Create the link, unless it exists, and return its target."""
    if not LINK.exists():
        python = _find_on_machine() or _install_from_conda_forge()
        LINK.parent.mkdir(parents=True, exist_ok=True)
        LINK.unlink(missing_ok=True)  # its target may have been uninstalled
        LINK.symlink_to(python)
    return LINK.resolve()


def _find_on_machine() -> Path | None:
    command = [sys.executable, "-m", "uv", "python", "find", "--system", "--no-project", f"cpython@{_VERSION}"]
    search = subprocess.run(command, capture_output=True, text=True, check=False)
    return None if search.returncode else Path(search.stdout.strip())


def _install_from_conda_forge() -> Path:
    if not shutil.which("micromamba"):
        sys.exit(f"This lab needs Python {_VERSION}. Run `uv python install {_VERSION}`, or install micromamba.")

    prefix = _CACHE / f"conda-{OLDER_RUNTIME}"
    conda_forge.install(prefix, f"python={_VERSION}")
    return prefix / "bin" / OLDER_RUNTIME

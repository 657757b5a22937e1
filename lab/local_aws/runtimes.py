"""Runs a function on the Python that its runtime names, and with the lab's environment variables.

MiniStack would use its own Python, and drop the variables of the loopback guard, the clock and the cut connections.
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import os
import sys
from pathlib import Path

from ministack.core import lambda_runtime


def install() -> None:
    """Use the environment that ``lab/setup.py`` has made for a runtime, which is beside MiniStack's own."""
    detect = lambda_runtime._detect_runtime_binary

    def detect_by_version(runtime: str) -> tuple[str, str]:
        program, script = detect(runtime)
        python = Path(sys.prefix).with_name(f"ministack-{runtime}") / "bin" / "python"
        return str(python) if python.exists() else program, script

    lambda_runtime._detect_runtime_binary = detect_by_version
    lambda_runtime._HOST_PROCESS_ENV = tuple(os.environ)  # lab/starter.py has chosen them

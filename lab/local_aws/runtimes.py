"""Runs a function on the Python that its runtime names. MiniStack would run every function on its own Python."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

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

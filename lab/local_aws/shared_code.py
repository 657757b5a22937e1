"""Unpacks each zip file of function code once. MiniStack would spend a second on it at every cold start."""

import hashlib
import tempfile
import threading
import zipfile
from pathlib import Path
from types import SimpleNamespace
from typing import Final

from ministack.core import lambda_runtime

from .new_account import LIMITS

_LOCK: Final = threading.Lock()
_UNPACKED: Final[dict[str, Path]] = {}


def install() -> None:
    """Make all processes with the same code share its files. They are read-only on Lambda, so none changes them."""
    lambda_runtime.zipfile = SimpleNamespace(**{**vars(zipfile), "ZipFile": _SharedZipFile})


class _SharedZipFile(zipfile.ZipFile):
    def extractall(self, path: str) -> None:  # type: ignore[override]  # MiniStack passes only the path
        digest = hashlib.sha256(Path(str(self.filename)).read_bytes()).hexdigest()
        with _LOCK:
            if digest not in _UNPACKED:
                folder = Path(tempfile.mkdtemp(prefix="code-"))  # in the lab's own temporary folder
                super().extractall(folder)
                _UNPACKED[digest] = folder
        for entry in _UNPACKED[digest].iterdir():
            Path(path, entry.name).symlink_to(entry)
        if LIMITS.function_sdk:
            _add_runtime_packages(Path(path), Path(LIMITS.function_sdk))


def _add_runtime_packages(code: Path, packages: Path) -> None:
    """Let the function import these packages instead of MiniStack's. As on Lambda, its own packages come first."""
    for entry in packages.iterdir():
        if not (code / entry.name).exists():
            (code / entry.name).symlink_to(entry)

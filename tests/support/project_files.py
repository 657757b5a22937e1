"""Lists the project's own files, in a clone and in a download without git."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

from lab.paths import ROOT


def project_files(root: Path = ROOT) -> list[str]:
    """Return the paths of the files that git tracks. Without git, return those that it would not ignore."""
    return sorted(_tracked_files(root) or _unignored_files(root))


def project_texts() -> dict[str, str]:
    """Return the content of each file by its path."""
    return {name: (ROOT / name).read_text(encoding="utf-8", errors="replace") for name in project_files()}


def _tracked_files(root: Path) -> list[str]:
    if not shutil.which("git"):
        return []
    command = ["git", "-c", f"safe.directory={root}", "ls-files", "-z"]
    listing = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False).stdout
    return [name for name in listing.split("\0") if (root / name).is_file()]


def _unignored_files(root: Path) -> Iterator[str]:
    # The project's .gitignore has only patterns for names, and none for paths.
    lines = (root / ".gitignore").read_text(encoding="utf-8").split()
    patterns = [".git", *(line.rstrip("/") for line in lines)]

    def is_ignored(path: Path) -> bool:
        is_virtual_environment = (path / "pyvenv.cfg").exists()
        return is_virtual_environment or any(fnmatch(path.name, pattern) for pattern in patterns)

    for folder, subfolders, files in os.walk(root):
        subfolders[:] = [name for name in subfolders if not is_ignored(Path(folder, name))]
        for name in files:
            if not is_ignored(Path(folder, name)):
                yield Path(folder, name).relative_to(root).as_posix()

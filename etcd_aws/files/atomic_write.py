"""Replaces a file so that an interruption leaves either its old or its new content."""

import contextlib
import errno
import os
import shutil
import tempfile
from pathlib import Path


def write_atomically(path: Path, content: bytes, *, expected_content: bytes | None = None) -> None:
    """Create or replace a file in one step. Its mode and a symbolic link to it stay.

    Args:
        expected_content: What the file must still contain, so that another program's edit is not lost.

    Raises:
        OSError: The file is unchanged.
    """
    target = Path(os.path.realpath(path))
    exists = os.path.lexists(target)
    is_writable_file = target.is_file() and os.access(target, os.W_OK)
    if exists and not is_writable_file:
        raise OSError(errno.EACCES, "it is not a writable file")

    with tempfile.TemporaryDirectory(dir=target.parent, prefix=f".{target.name}.") as folder:
        draft = Path(folder, target.name)
        with draft.open("wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())

        if exists:
            _copy_permissions(target, draft)
        if expected_content is not None and target.read_bytes() != expected_content:
            raise OSError(errno.ESTALE, "it has changed since this command read it")
        draft.replace(target)


def _copy_permissions(source: Path, destination: Path) -> None:
    """Copy the mode, and if possible the group and the owner."""
    shutil.copymode(source, destination)
    if not hasattr(os, "chown"):  # as on Windows
        return

    with contextlib.suppress(PermissionError):
        shutil.chown(destination, group=source.stat().st_gid)  # any member of that group may do this
        shutil.chown(destination, user=source.stat().st_uid)  # only root may give a file to another user

"""Reads and writes the peers file, the marker and the data directory. Writes are atomic, even across a power cut.

The marker is a small file that says which cluster and which member the data directory belongs to.
"""

from __future__ import annotations

import errno
import json
import os
import re
import stat
import tempfile
import time
from pathlib import Path

from etcd_aws_agent.plan import Identity, Local, Marker

FILE_MODE = 0o644
MAX_FILE_BYTES = 1024 * 1024
MOUNTS = Path("/proc/self/mountinfo")


def marker_path(data_dir: Path) -> Path:
    """Return the path of the marker, the file that says which cluster and member the data belongs to.

    It is beside the data directory, so that it is not moved with the data.
    """
    return data_dir.with_name(data_dir.name + ".incarnation")


def inspect(data_dir: Path, peers_file: Path, identity: Identity) -> Local:
    """Return whether the disk has etcd data, whose data it is, and whether the peers file names this instance.

    Raises:
        OSError: something exists but cannot be read.
    """
    has_wal = _has_wal(data_dir)
    marker = _read_marker(marker_path(data_dir))
    peers_lines = (read(peers_file) or "").splitlines()
    return Local(has_wal=has_wal, marker=marker, has_own_peers_file=f"ETCD_NAME={identity.instance_id}" in peers_lines)


def is_mounted(path: Path) -> bool:
    """Whether a path is in a mount other than the root. In a container, only such a path is shared with the host."""
    # os.path.ismount() misses a bind mount from the file system that also holds the container's root.
    mount_points = {_unescape(line.split()[4]) for line in MOUNTS.read_text("utf-8", "replace").splitlines()}
    mount_points.discard("/")
    return any(str(folder) in mount_points for folder in (path, *path.parents))


def _unescape(mount_point: str) -> str:
    """Decode the octal escapes with which Linux lists spaces and other special characters."""
    return re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), mount_point)


def write_marker(data_dir: Path, marker: Marker) -> None:
    """Record which cluster and member the data directory belongs to."""
    text = json.dumps({"token": marker.initial_cluster_token, "incarnation": marker.incarnation})
    write_if_changed(marker_path(data_dir), text + "\n")


def write_if_changed(path: Path, text: str, *, mode: int = FILE_MODE, owner: tuple[int, int] | None = None) -> bool:
    """Replace a file atomically if its text, mode or uid differs. Return whether it was written.

    `owner` is a uid and a gid for chown, where -1 means unchanged. With None, the agent's own user owns the file.
    """
    if read(path) == text and _has_mode_and_owner(path.stat(), mode, owner):
        return False

    path.parent.mkdir(parents=True, exist_ok=True)
    descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            file.write(text)
            os.fchmod(file.fileno(), mode)
            if owner is not None:
                os.fchown(file.fileno(), *owner)
            file.flush()
            os.fsync(file.fileno())
        Path(temporary).replace(path)
    except BaseException:
        Path(temporary).unlink()
        raise
    sync_directory(path.parent)
    return True


def remove_cluster_file_of_proxy(data_dir: Path) -> None:
    """Remove the member list that an etcd proxy has saved. etcd would use it instead of ETCD_INITIAL_CLUSTER."""
    (data_dir / "proxy" / "cluster").unlink(missing_ok=True)


def move_data_aside(data_dir: Path) -> Path:
    """Rename etcd's `member` directory and return its new path. Nothing is deleted.

    The new path is next to the data directory. If the data directory is a mount point, or its parent is not writable,
    the new path is inside it.
    """
    timestamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    member_dir = data_dir / "member"
    try:
        target = _rename_to_free_name(member_dir, data_dir.with_name(f"{data_dir.name}.{timestamp}.old"))
    except OSError as error:
        if error.errno not in (errno.EXDEV, errno.EACCES, errno.EPERM, errno.EROFS):
            raise
        target = _rename_to_free_name(member_dir, data_dir / f"member.{timestamp}.old")
    sync_directory(data_dir)
    sync_directory(target.parent)
    return target


def _has_mode_and_owner(status: os.stat_result, mode: int, owner: tuple[int, int] | None) -> bool:
    """Whether a file has this mode and, if there is an `owner`, its uid. The gid is not compared."""
    has_mode = stat.S_IMODE(status.st_mode) == mode
    if owner is None:
        return has_mode
    uid, _gid = owner
    return has_mode and status.st_uid == uid


def _rename_to_free_name(source: Path, target: Path) -> Path:
    """Rename `source` to `target`, with a number appended if that name is taken. Return the new path."""
    candidate = target
    count = 1
    while os.path.lexists(candidate):
        count += 1
        candidate = target.with_name(f"{target.name}-{count}")
    return source.rename(candidate)


def _has_wal(data_dir: Path) -> bool:
    """Whether the data directory has a write-ahead log, which means that it holds a member's data."""
    try:
        return any(path.suffix == ".wal" for path in (data_dir / "member" / "wal").iterdir())
    except (FileNotFoundError, NotADirectoryError):
        return False


def _read_marker(path: Path) -> Marker | None:
    """Return which cluster and member the data belongs to, according to the marker file. None if that is unknown."""
    try:
        document = json.loads(read(path) or "")
        return Marker(initial_cluster_token=str(document["token"]), incarnation=str(document["incarnation"]))
    except (ValueError, TypeError, KeyError, RecursionError):
        # A missing or corrupt marker proves nothing about the data.
        return None


def read(path: Path) -> str | None:
    """Return a file's text, up to MAX_FILE_BYTES of it, or None if it does not exist."""
    try:
        with path.open("rb") as file:
            return file.read(MAX_FILE_BYTES).decode("utf-8", "replace")
    except FileNotFoundError:
        return None


def sync_directory(path: Path) -> None:
    """Flush a directory to disk, so that renames in it survive a power cut."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)

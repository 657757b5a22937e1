"""Makes the disk of a running etcd slow, by delaying its syncs with strace."""

import contextlib
import os
import shutil
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final

from lab import processes
from lab.paths import LabError

if TYPE_CHECKING:
    from collections.abc import Iterator

HANGS_S: Final = 1800.0
"""A sync of this length outlasts every test."""
_POLL_S: Final = 0.05


def slow_syncs(pid: int, sync_s: float, log: Path) -> contextlib.AbstractContextManager[None]:
    """Delay each sync of a process inside the ``with`` block. A sync that is waiting continues at the block's end.

    Raises:
        LabError: strace is missing, or may not trace the process.
    """
    return _delay_calls(pid, "fdatasync", sync_s, log)


def hang_wal(pid: int, data_directory: Path, log: Path) -> contextlib.AbstractContextManager[None]:
    """Let the syncs of a member's current WAL file hang inside the ``with`` block. Its database can still commit."""
    current_file = max(data_directory.glob("member/wal/*.wal"))
    return _delay_calls(pid, "fdatasync", HANGS_S, log, only_file=current_file)


def hang_database(pid: int, data_directory: Path, log: Path) -> contextlib.AbstractContextManager[None]:
    """Let the syncs of a member's database hang inside the ``with`` block. It still takes part in raft."""
    return _delay_calls(pid, "fdatasync", HANGS_S, log, only_file=data_directory / "member/snap/db")


def prolong_defragmentation(pid: int, log: Path) -> contextlib.AbstractContextManager[None]:
    """Let no defragmentation finish inside the ``with`` block. Its last step is to rename the new database file."""
    return _delay_calls(pid, "/^rename", HANGS_S, log)


@contextlib.contextmanager
def _delay_calls(
    pid: int, system_calls: str, delay_s: float, log: Path, *, only_file: Path | None = None
) -> Iterator[None]:
    strace = shutil.which("strace")
    if strace is None:
        raise LabError("a slow disk needs the program strace")

    delay = f"inject={system_calls}:delay_enter={round(delay_s * 1_000_000)}"
    command = [strace, "-qqf", "-o", os.devnull, "-e", f"trace={system_calls}", "-e", delay, "-p", str(pid)]
    if only_file:
        command += ["-P", str(only_file)]
    _, tracer = processes.start(
        command, log=log, environment={}, directory=log.parent, preexec=processes.dies_with_parent
    )
    try:
        while not _is_traced(pid):
            if not tracer.is_alive:
                raise LabError(f"strace cannot trace etcd, which usually needs root: {processes.tail(log)}")
            time.sleep(_POLL_S)
        yield
    finally:
        processes.stop(tracer)


def _is_traced(pid: int) -> bool:
    """Whether all threads of a process are traced. Go syncs on any of them."""
    try:
        statuses = [(thread / "status").read_text(encoding="ascii") for thread in Path(f"/proc/{pid}/task").iterdir()]
    except OSError:  # a thread or the process has ended
        return False
    return all("TracerPid:\t0\n" not in status for status in statuses)

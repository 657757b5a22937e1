"""The wall clock of the controller's function and the hosts' agents: this machine's clock plus an offset."""

import contextlib
import importlib.util
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

from lab import processes

_FILE: Final = "clock"
_PROBE_S: Final = 10_000_000


def set_offset(directory: Path, seconds: float) -> None:
    """Set the clock to so many seconds after (or before) this machine's.

    Args:
        directory: the lab's folder.
        seconds: the offset; 0 resets the clock.
    """
    fresh = directory / f".{_FILE}.{os.getpid()}"
    fresh.write_text(f"{seconds:+f}\n", encoding="ascii")
    fresh.replace(directory / _FILE)


def variables(directory: Path) -> dict[str, str]:
    """The environment of a process that sees the lab's clock; empty if this machine cannot do that.

    Args:
        directory: the lab's folder; its clock must have been set.
    """
    wheel = importlib.util.find_spec("libfaketime")
    if wheel is None or wheel.origin is None:
        return {}

    library_folder = Path(wheel.origin).parent / "vendor" / "libfaketime" / "src"
    library_path = filter(None, (str(library_folder), os.environ.get("LD_LIBRARY_PATH")))
    return {
        # The loader splits LD_PRELOAD at spaces, and has no quoting. It does not split LD_LIBRARY_PATH there.
        "LD_PRELOAD": "libfaketime.so.1",
        "LD_LIBRARY_PATH": os.pathsep.join(library_path),
        "FAKETIME_TIMESTAMP_FILE": str(directory / _FILE),
        "FAKETIME_CACHE_DURATION": "1",  # seconds until a running process sees a step
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "NO_FAKE_STAT": "1",
    }


def tidy() -> None:
    """Remove the shared memory that processes with such an environment leave behind when they are killed."""
    for path in Path("/dev/shm").glob("*faketime_s[eh]m_*"):  # noqa: S108  # libfaketime's own place
        if not processes.is_running(int(path.name.rpartition("_")[2])):
            with contextlib.suppress(PermissionError):  # another user's
                path.unlink(missing_ok=True)


def can_step() -> bool:
    """Whether the clock can be stepped here. libfaketime's wheel supports x86-64 with glibc only."""
    with tempfile.TemporaryDirectory() as folder:
        set_offset(Path(folder), _PROBE_S)
        environment = {**os.environ, **variables(Path(folder))}
        command = [sys.executable, "-S", "-c", "import time; print(time.time())"]
        shown = subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout
    return float(shown) > time.time() + _PROBE_S / 2

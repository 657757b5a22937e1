"""Runs a command, prints its output, and puts its last lines into the error if it fails."""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO

from acceptance.masking import mask

COMMAND_TIMEOUT_S = 3600
_LAST_LINES = 20
_EXIT_TIMEOUT_S = 10


class CommandFailedError(Exception):
    """A command has exited with an error."""


def run_command(
    command: Sequence[str], folder: Path, env: Mapping[str, str] | None, each_second: Callable[[], None]
) -> str:
    """Run a command, and return its standard output. If this is interrupted, the command is stopped.

    Raises:
        CommandFailedError: The command failed.
        TimeoutError: The command was stopped because it took too long.
    """
    print("$", *command, flush=True)
    all_lines: list[str] = []
    stdout_lines: list[str] = []
    deadline = time.monotonic() + COMMAND_TIMEOUT_S

    # In its own session, the command gets no signal from the terminal. A hangup must not end a clean-up.
    process = subprocess.Popen(
        command,
        cwd=folder,
        env=env,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        encoding="utf-8",
        errors="replace",
        start_new_session=True,
    )
    readers = [
        threading.Thread(target=_copy_lines, args=(process.stdout, [all_lines, stdout_lines]), daemon=True),
        threading.Thread(target=_copy_lines, args=(process.stderr, [all_lines]), daemon=True),
    ]
    try:
        for reader in readers:
            reader.start()
        while process.poll() is None and time.monotonic() < deadline:
            each_second()
            with suppress(subprocess.TimeoutExpired):
                process.wait(1)
    finally:
        exit_code = process.poll()
        if exit_code is None:
            _stop(process)

    for reader in readers:
        reader.join(_EXIT_TIMEOUT_S)  # a process that the command has left behind may keep the pipe open

    name = " ".join(command[:3])
    if exit_code is None:
        raise TimeoutError(f"`{name}` was stopped after {COMMAND_TIMEOUT_S} s. {_describe_end(all_lines)}")
    if exit_code:
        raise CommandFailedError(f"`{name}` failed with exit code {exit_code}. {_describe_end(all_lines)}")
    return "".join(stdout_lines)


def _copy_lines(pipe: IO[str], destinations: Iterable[list[str]]) -> None:
    with pipe:
        for line in pipe:
            complete_line = line.removesuffix("\n") + "\n"
            for destination in destinations:
                destination.append(complete_line)
            sys.stdout.write(complete_line)


def _stop(process: subprocess.Popen[str]) -> None:
    """End a command with its children. A cdk that outlived its npx could create a stack after the clean-up."""
    try:
        os.killpg(process.pid, signal.SIGINT)
        with suppress(subprocess.TimeoutExpired):
            process.wait(_EXIT_TIMEOUT_S)
    finally:
        with suppress(ProcessLookupError, PermissionError):  # macOS denies a signal to a group of zombies
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def _describe_end(lines: Sequence[str]) -> str:
    masked_lines = [f"  {line}" for line in mask("".join(lines)).splitlines() if line.strip()]
    return "\n".join(["Its last lines:", *masked_lines[-_LAST_LINES:]])

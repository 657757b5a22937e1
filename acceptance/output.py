"""Copies everything that is printed into the log, and keeps printing from failing when nobody reads it."""

import io
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from typing import TextIO

_CONTROLLING_TERMINAL = "/dev/tty"


@contextmanager
def copy_output_to(log: Callable[[str], None]) -> Iterator[None]:
    """Pass each printed line to ``log`` too. The caller must handle SIGHUP, which reports a closed pipe."""
    with redirect_stdout(_Tee(sys.stdout, log)), redirect_stderr(_Tee(sys.stderr, log)):
        yield


class _Tee(io.TextIOBase):
    def __init__(self, terminal: TextIO, log: Callable[[str], None]) -> None:
        self._terminal = terminal
        self._log = log
        self._unfinished_line = ""
        self._lock = threading.Lock()

    def write(self, text: str) -> int:
        with self._lock:
            *lines, self._unfinished_line = (self._unfinished_line + text).split("\n")
            for line in lines:
                self._log(line)
            self._show(text)
        return len(text)

    def _show(self, text: str) -> None:
        encoding = self._terminal.encoding or "utf-8"
        try:
            self._terminal.write(text.encode(encoding, "replace").decode(encoding))
            self._terminal.flush()
        except OSError as error:
            # Otherwise each later write would fail too, and so would Python's own flush at exit.
            self._redirect_to(os.devnull)
            if isinstance(error, BrokenPipeError):
                # Ctrl-C also ends tee. A clean-up without output would look stuck, and a second Ctrl-C abandons it.
                with suppress(OSError):
                    self._redirect_to(_CONTROLLING_TERMINAL)
                os.kill(os.getpid(), signal.SIGHUP)

    def _redirect_to(self, device: str) -> None:
        descriptor = os.open(device, os.O_WRONLY)
        os.dup2(descriptor, self._terminal.fileno())
        os.close(descriptor)

"""Runs ``etcd-aws`` as a process, answers its questions, and kills it when the plan says so."""

import codecs
import contextlib
import itertools
import math
import os
import re
import subprocess
import sys
import threading
import time
from typing import IO, TYPE_CHECKING, Final, NamedTuple

from lab.paths import ROOT
from lab.torture.commands.plan import RESTORE_PHASES

if TYPE_CHECKING:
    from collections.abc import Callable

    from lab import Lab
    from lab.torture.commands.evidence import Run
    from lab.torture.commands.plan import Kill

_POLL_S: Final = 0.05
_READ_BYTES: Final = 65536
_OPEN_QUESTION: Final = re.compile(r"Type the cluster's name .*: \Z")


class Cue(NamedTuple):
    """Something to do once, when a restore has reached a phase or a later one."""

    phase: str
    act: Callable[[], None]


def execute(lab: Lab, run: Run, gives_up: Callable[[], bool], *, kill: Kill | None, cue: Cue | None) -> None:
    """Run a command to its end, and note its output and its exit code in ``run``.

    Args:
        gives_up: Whether the operator no longer waits for the command, and kills it.
    """
    with _start(lab, run) as process:
        reader = threading.Thread(target=_read_output, args=(process.stdout, run), daemon=True)
        reader.start()

        signal_at = math.inf
        try:
            while process.poll() is None:
                output = run.output
                if cue and _has_reached(cue.phase, output):
                    cue.act()
                    cue = None
                if _OPEN_QUESTION.search(output):
                    _answer(process.stdin, run, lab.state.cluster)

                if kill and _has_reached(kill.phase, output):
                    signal_at = min(signal_at, time.monotonic() + kill.after_s)
                if kill and time.monotonic() >= signal_at:
                    process.send_signal(kill.signal)
                    kill = None
                if gives_up():
                    process.kill()
                time.sleep(_POLL_S)
        finally:
            process.kill()  # it still runs if the cue has failed
            reader.join()

    run.exit_code = process.returncode


def _start(lab: Lab, run: Run) -> subprocess.Popen[bytes]:
    # A background job ignores SIGINT, one under nohup ignores SIGHUP, and its children inherit that.
    program = ["env", "--default-signal=INT,HUP", sys.executable, "-m", "etcd_aws"]
    return subprocess.Popen(
        [*program, run.command, lab.state.cluster, *run.arguments[1:]],
        bufsize=0,
        cwd=ROOT,
        env={**lab.operator_environment(), "PYTHONUNBUFFERED": "1"},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )


def _read_output(stdout: IO[bytes], run: Run) -> None:
    """Read until the process ends. Reading by lines would miss a question, which has no line end."""
    decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
    while chunk := os.read(stdout.fileno(), _READ_BYTES):
        run.output += decoder.decode(chunk)
    run.ended = time.monotonic()


def _answer(stdin: IO[bytes] | None, run: Run, answer: str) -> None:
    assert stdin is not None  # noqa: S101 - for the type checker
    run.output += f"{answer}\n"  # a terminal's echo
    with contextlib.suppress(BrokenPipeError):  # the process was killed a moment ago
        stdin.write(f"{answer}\n".encode())


def last_phase(output: str) -> str:
    """Return the last phase that a restore has shown."""
    return [phase for phase, text in RESTORE_PHASES.items() if text in output][-1]


def _has_reached(phase: str, output: str) -> bool:
    """A restore does not show a phase that is over before it looks, so each later phase counts too."""
    return last_phase(output) in itertools.dropwhile(lambda earlier: earlier != phase, RESTORE_PHASES)

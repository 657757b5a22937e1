"""Synthesizes ``app.py`` in a process that keeps CDK loaded.

Most of the time of ``cdk synth`` goes into starting the CLI, Python and Node, and the tests synthesize dozens of times.
tests/lab/test_warm_cdk.py checks that both ways give the same template.
"""

import atexit
import json
import subprocess
import sys
import threading
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypedDict

from lab.paths import ROOT, LabError

if TYPE_CHECKING:
    from collections.abc import Mapping


class Request(TypedDict):
    """One synthesis. Each has its own environment, because each lab has its own endpoint."""

    context: Mapping[str, Any]
    output: str
    environment: Mapping[str, str]
    log: str


class WarmCdk:
    """The process, which starts at the first synthesis and ends when its input is closed."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[str] | None = None
        self._lock = threading.Lock()

    def synth(self, request: Request, timeout_s: float) -> bool:
        """Synthesize, and return whether the output can be deployed.

        It cannot if the app has failed, has reported an error, or needs a lookup. Only the CDK CLI handles these.
        """
        with self._lock:
            if self._process and self._process.poll() is not None:  # Ctrl-C, or a lack of memory, has ended it
                self.close()
            process = self._process or self._start(request)
            watchdog = threading.Timer(timeout_s, process.kill)
            watchdog.start()
            try:
                return _exchange(process, request)
            except BaseException:
                process.terminate()  # otherwise the next request could get this one's response
                self.close()
                raise
            finally:
                watchdog.cancel()

    def close(self) -> None:
        """Close the input, and wait for the process to end. A signal would leave jsii's temporary files behind."""
        process = self._process
        self._process = None
        if process is not None:
            process.communicate()

    def _start(self, request: Request) -> subprocess.Popen[str]:
        with Path(request["log"]).open("ab") as log:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "lab.warm_cdk"],
                cwd=ROOT,
                env=request["environment"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        return self._process


def _exchange(process: subprocess.Popen[str], request: Request) -> bool:
    print(json.dumps(request), file=process.stdin, flush=True)
    response = process.stdout.readline() if process.stdout else ""
    if not response:
        raise LabError(f"the synthesis has timed out or crashed; see {request['log']}")
    return bool(json.loads(response))


@cache
def warm_cdk() -> WarmCdk:
    """Return the instance that all labs of this process share."""
    shared = WarmCdk()
    atexit.register(shared.close)
    return shared

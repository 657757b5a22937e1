"""Runs the agent's bundle quickly, with the oldest Python that a host may have.

This file is also the program of a fork server, which loads the bundle once and forks for each run. The server reads
one line of JSON for each run, and responds with one line. In a run, ``sleep`` only advances a fake clock.
"""

from __future__ import annotations

import atexit
import gc
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import NamedTuple


class AgentRun(NamedTuple):
    """The result of one run. ``exit_code`` is None if the run was interrupted."""

    exit_code: int | None
    slept_s: float
    stdout: str
    stderr: str


def run(arguments: tuple[str, ...], environ: dict[str, str], ends_after_s: float) -> AgentRun:
    """Run the agent once, and interrupt it when it has slept for longer than ``ends_after_s``."""
    server = _fork_server()
    with tempfile.TemporaryDirectory() as folder:
        stdout = Path(folder, "stdout")
        stderr = Path(folder, "stderr")
        request = [arguments, environ, ends_after_s, str(stdout), str(stderr)]
        print(json.dumps(request), file=server.stdin, flush=True)

        exit_code, slept_s = json.loads(server.stdout.readline())
        return AgentRun(exit_code, slept_s, stdout.read_text(), stderr.read_text())


@cache
def _fork_server() -> subprocess.Popen[str]:
    """Build the bundle, and start the server. It exits with the test process."""
    from bootstrap_agent.build import build  # noqa: PLC0415 - the server's Python cannot import these
    from tests.support.host_pythons import host_pythons  # noqa: PLC0415

    folder = Path(tempfile.mkdtemp())
    python = host_pythons()[0]
    bundle = build(folder / "etcd-aws-agent.pyz")
    subprocess.run([python, bundle, "--help"], check=True, stdout=subprocess.DEVNULL)  # the bundle unpacks itself
    (modules,) = folder.glob("*/lib")

    server = subprocess.Popen([python, __file__, modules], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    atexit.register(shutil.rmtree, folder)
    atexit.register(server.communicate)
    return server


# The rest of this file runs in the fork server.


class _InterruptingClock:
    """A fake clock that interrupts the agent when it has slept for too long."""

    def __init__(self) -> None:
        self.slept_s = 0.0
        self.ends_after_s = 0.0

    def monotonic(self) -> float:
        return 1000.0 + self.slept_s

    def sleep(self, seconds: float) -> None:
        self.slept_s += seconds
        if self.slept_s > self.ends_after_s:
            raise KeyboardInterrupt


def _load_api_models() -> None:
    """Parse the bundle's API models once. Otherwise each run would parse them again."""
    from botocore.loaders import JSONFileLoader, Loader  # noqa: PLC0415 - the bundle's

    load_file = cache(JSONFileLoader().load_file)
    for path in Path(Loader.BUILTIN_DATA_PATH).rglob("*.json*"):
        load_file(str(path).rpartition(".json")[0])
    JSONFileLoader.load_file = staticmethod(load_file)
    gc.freeze()  # a collection in a run would copy the memory that the runs share


def _exit_code_of(main: Callable[[list[str]], int], arguments: list[str]) -> object:
    """Return the exit code that a process would have, or None if the run was interrupted."""
    try:
        return main(arguments)
    except SystemExit as system_exit:
        return system_exit.code
    except KeyboardInterrupt:
        return None
    except BaseException:  # noqa: BLE001 - as Python itself would
        traceback.print_exc()
        return 1


def _run_in_child(main: Callable[[list[str]], int], clock: _InterruptingClock, request: str) -> None:
    arguments, environ, clock.ends_after_s, *output_paths = json.loads(request)
    responses = os.dup(1)
    for descriptor, path in enumerate(output_paths, start=1):
        os.dup2(os.open(path, os.O_WRONLY | os.O_CREAT), descriptor)
    os.environ.clear()
    os.environ.update(environ)

    exit_code = _exit_code_of(main, arguments)
    sys.stdout.flush()
    response = json.dumps([exit_code, clock.slept_s])
    os.write(responses, f"{response}\n".encode())


def _serve() -> None:
    sys.path[0] = sys.argv[1]
    from etcd_aws_agent.__main__ import main  # noqa: PLC0415 - the bundle's

    _load_api_models()
    clock = _InterruptingClock()
    time.sleep = clock.sleep
    time.monotonic = clock.monotonic

    for request in sys.stdin:
        if os.fork() == 0:
            _run_in_child(main, clock, request)
            os._exit(0)
        os.wait()


if __name__ == "__main__":
    _serve()

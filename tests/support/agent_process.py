"""Runs the agent's bundle quickly, with the oldest Python that a host may have.

One process loads the bundle and forks for each run. Its ``sleep`` advances a fake clock and returns at once.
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
from functools import cache
from pathlib import Path
from typing import IO, NamedTuple


class Ended(NamedTuple):
    """How a run ended; `code` is None if it was interrupted."""

    code: int | None
    slept_s: float
    stdout: str
    stderr: str


def run(arguments: tuple[str, ...], environ: dict[str, str], ends_after_s: float) -> Ended:
    """Run the agent once, and interrupt it when it has slept for longer than `ends_after_s`."""
    orders, answers = _host()
    with tempfile.TemporaryDirectory() as folder:
        outputs = [Path(folder, name) for name in ("stdout", "stderr")]
        print(json.dumps([arguments, environ, ends_after_s, *map(str, outputs)]), file=orders, flush=True)
        return Ended(*json.loads(answers.readline()), *(output.read_text() for output in outputs))


@cache
def _host() -> tuple[IO[str], IO[str]]:
    from bootstrap_agent.build import build  # noqa: PLC0415 - the host's Python has none of these
    from tests.support.host_pythons import host_pythons  # noqa: PLC0415

    folder, oldest = Path(tempfile.mkdtemp()), host_pythons()[0]
    bundle = build(folder / "etcd-aws-agent.pyz")
    subprocess.run([oldest, bundle, "--help"], check=True, stdout=subprocess.DEVNULL)
    (modules,) = folder.glob("*/lib")
    process = subprocess.Popen([oldest, __file__, modules], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert process.stdin
    assert process.stdout
    atexit.register(shutil.rmtree, folder)
    atexit.register(process.communicate)
    return process.stdin, process.stdout


def _load_api_models() -> None:
    """Parse the bundle's API models once. Otherwise each run would parse them again."""
    from botocore.loaders import JSONFileLoader, Loader  # noqa: PLC0415 - the bundle's

    load_file = cache(JSONFileLoader().load_file)
    for path in Path(Loader.BUILTIN_DATA_PATH).rglob("*.json*"):
        load_file(str(path).rpartition(".json")[0])
    JSONFileLoader.load_file = staticmethod(load_file)
    gc.freeze()  # a collection in a run would copy the memory that the runs share


def _serve() -> None:
    sys.path[0] = sys.argv[1]
    from etcd_aws_agent.__main__ import main  # noqa: PLC0415 - the bundle's

    _load_api_models()
    slept_s, ends_after_s = 0.0, 0.0

    def sleep(seconds: float) -> None:
        nonlocal slept_s
        slept_s += seconds
        if slept_s > ends_after_s:
            raise KeyboardInterrupt

    time.sleep, time.monotonic = sleep, lambda: 1000.0 + slept_s  # type: ignore[assignment]
    for line in sys.stdin:
        if os.fork():
            os.wait()
            continue
        arguments, environ, ends_after_s, *outputs = json.loads(line)
        answers = os.dup(1)
        for descriptor, path in enumerate(outputs, start=1):
            os.dup2(os.open(path, os.O_WRONLY | os.O_CREAT), descriptor)
        os.environ.clear()
        os.environ.update(environ)
        code: object = 1
        try:
            code = main(arguments)
        except SystemExit as end:
            code = end.code
        except KeyboardInterrupt:
            code = None
        except BaseException:  # noqa: BLE001 - as Python itself would
            traceback.print_exc()
        sys.stdout.flush()
        os.write(answers, (json.dumps([code, slept_s]) + "\n").encode())
        os._exit(0)


if __name__ == "__main__":
    _serve()

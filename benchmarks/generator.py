"""Runs etcd's load generator, ``tools/benchmark`` in etcd's repository, and reads its report."""

import re
import subprocess
from collections.abc import Sequence
from typing import Final, NamedTuple

from lab.loopback_only import sealed_go
from lab.paths import LabError
from tools.etcd import benchmark_tool

_TIMEOUT_S: Final = 300.0
"""The generator's requests have no deadline, so it would wait forever for a cluster that is down."""
_RATE: Final = re.compile(r"Requests/sec:\t(\S+)")
_P99: Final = re.compile(r" 99% in (\S+) secs")
_ERRORS_HEADING: Final = "Error distribution:"
_FAILED_ATTEMPT: Final = "retrying of unary invoker failed"


class Report(NamedTuple):
    """The figures of a run in which every request succeeded."""

    requests_per_s: float
    p99_s: float


def generate_load(arguments: Sequence[str]) -> Report:
    """Run the generator with one processor.

    Raises:
        LabError: A request failed, or the generator did.
        subprocess.TimeoutExpired: The cluster did not respond.
    """
    command = [str(benchmark_tool()), *arguments, "--precise"]
    environment = sealed_go({"GOMAXPROCS": "1"})
    run = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=_TIMEOUT_S, check=False)
    return read_report(run.stdout, run.stderr)


def read_report(stdout: str, stderr: str) -> Report:
    """Return the figures in the generator's output. Its exit code is 0 even if every request has failed.

    Raises:
        LabError: A request failed, or the output has no figures.
    """
    if errors := stdout.partition(_ERRORS_HEADING)[2]:
        raise LabError(f"requests of the load generator failed:{errors.rstrip()}")

    # etcd's client repeats a failed get, and the report counts only the last attempt.
    for line in stderr.splitlines():
        if _FAILED_ATTEMPT in line:
            raise LabError(f"a request of the load generator failed and was repeated: {line}")

    rate = _RATE.search(stdout)
    p99 = _P99.search(stdout)
    if rate is None or p99 is None:
        raise LabError(f"the load generator printed no figures:\n{stdout}{stderr}")
    return Report(float(rate[1]), float(p99[1]))

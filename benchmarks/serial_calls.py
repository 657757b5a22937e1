"""Prints how many calls to AWS are made one after another. ``benchmarks.waits`` runs it.

With arguments, it runs that command of ``etcd-aws``. Without any, it invokes the status function, and then needs that
function's environment variables and credentials.
"""

import sys
import time
from unittest.mock import Mock

import botocore.handlers

from etcd_aws.__main__ import main as etcd_aws

_DELAY_S = 0.5
"""So much longer than a call in the lab that calls which could overlap do."""


def main(arguments: list[str]) -> None:
    """Print the longest chain of calls. The status function is invoked twice, so that it is warm."""
    calls: list[tuple[float, float]] = []

    def delay(**_: object) -> None:
        began = time.monotonic()
        time.sleep(_DELAY_S)
        calls.append((time.monotonic(), began))

    botocore.handlers.BUILTIN_HANDLERS.append(("before-send", delay))
    if arguments:
        etcd_aws(arguments)
    else:
        _invoke_status()
        calls.clear()
        _invoke_status()

    chain_length = 0
    chain_end = 0.0
    for ended, began in sorted(calls):
        if began >= chain_end:
            chain_length += 1
            chain_end = ended
    print(chain_length, flush=True)


def _invoke_status() -> None:
    from etcd_aws_cluster.status import handle  # noqa: PLC0415 - a command does without the functions' packages

    status = handle({}, Mock())
    if not status or not status["healthy_voters"]:
        raise RuntimeError("the function has found no healthy member")


if __name__ == "__main__":
    main(sys.argv[1:])

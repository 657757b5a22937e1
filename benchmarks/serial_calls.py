"""Prints how many calls to AWS the status function makes one after another. ``benchmarks.waits`` runs it.

It needs the function's environment variables and credentials.
"""

import time
from unittest.mock import Mock

import botocore.handlers

from etcd_aws_cluster.status import handle

_DELAY_S = 0.5
"""So much longer than a call in the lab that calls which could overlap do."""


def main() -> None:
    """Invoke the function twice, and print the longest chain of calls in the second invocation, which is warm."""
    calls = []

    def delay(**_: object) -> None:
        began = time.monotonic()
        time.sleep(_DELAY_S)
        calls.append((time.monotonic(), began))

    botocore.handlers.BUILTIN_HANDLERS.append(("before-send", delay))
    for _ in range(2):
        calls.clear()
        status = handle({}, Mock())
        if not status or not status["healthy_voters"]:
            raise RuntimeError("the function has found no healthy member")

    chain_length = 0
    chain_end = 0.0
    for ended, began in sorted(calls):
        if began >= chain_end:
            chain_length += 1
            chain_end = ended
    print(chain_length)


if __name__ == "__main__":
    main()

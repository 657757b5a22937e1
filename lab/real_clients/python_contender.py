"""Increments a counter under a lock, once for each line of input, and prints the result as JSON.

With ``pause`` in the line, it prints ``{}`` between its read and its write, and waits for another line. With
``library``, it takes the library's own lock, which the example client refuses.
"""

import importlib
import json
import logging
import os
import sys
import time
import uuid
from collections.abc import Callable
from typing import Any

# Only the function's bundle has these modules.
etcd_client = importlib.import_module("etcd_client")
pyetcd = importlib.import_module("pyetcd")

_LOCK = "/shop/locks/counter"
_COUNTER = "/shop/counter/value"
_MARKERS = "/shop/counter/markers/"
_WORK_S = 0.1
"""Between the read and the write, so that the processes contend."""

etcd = etcd_client.Etcd(os.environ["ETCD_SECRET"])


def _increment(guard: object, work: Callable[[], None]) -> dict[str, Any]:
    """Write the counter and a marker. The only condition is the guard, so two holders would lose an increment."""
    count, _ = etcd.run(lambda client: client.get(_COUNTER))
    work()

    marker = _MARKERS + uuid.uuid4().hex
    is_confirmed, responses = etcd.run(
        lambda client: client.transaction(
            compare=[guard],
            success=[
                client.transactions.put(_COUNTER, str(int(count or 0) + 1)),
                client.transactions.put(marker, ""),
                client.transactions.get(marker),
            ],
            failure=[],
        )
    )
    if not is_confirmed:
        return {"error": "etcd has refused the write, because the lock was lost"}

    [(_, written)] = responses[-1]
    return {"marker": marker, "revision": written.create_revision, "cluster_id": written.response_header.cluster_id}


def _with_our_lock(work: Callable[[], None]) -> dict[str, Any]:
    with etcd.hold_lock(_LOCK) as lock:
        return {**_increment(lock.guard, work), "is_lost": lock.is_lost()}


def _with_library_lock(work: Callable[[], None]) -> dict[str, Any]:
    pyetcd.Lock.lock_prefix = ""
    # A connection of its own, which a reconnection of the increment does not close.
    client = etcd_client.Etcd(os.environ["ETCD_SECRET"]).run(lambda client: client)
    client.timeout = 60
    with client, pyetcd.Lock(_LOCK, ttl=3600, etcd_client=client) as lock:
        return _increment(client.transactions.create(_LOCK) == lock.revision, work)


def _pause() -> None:
    print("{}", flush=True)
    sys.stdin.readline()


def _main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s %(message)s")
    while line := sys.stdin.readline():
        increment = _with_library_lock if "library" in line else _with_our_lock
        work = _pause if "pause" in line else lambda: time.sleep(_WORK_S)
        try:
            result = increment(work)
        except (ConnectionError, TimeoutError) as error:  # any other error is not in the manual, and ends the test
            result = {"error": f"{type(error).__name__}: {error}"}
        print(json.dumps(result), flush=True)


if __name__ == "__main__":
    _main()

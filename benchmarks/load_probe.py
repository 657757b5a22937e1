"""Records how long writes take and how much memory the members hold, for ``benchmarks.load``.

It runs in a process of its own. In the jobs' process, a write would also wait for Python's interpreter lock.
"""

import multiprocessing
import re
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from threading import Event
from typing import NamedTuple

from benchmarks.by_hand import ByHand
from lab import processes
from lab.kv import FAILURES, Kv

_WRITE_PAUSE_S, _MEMORY_PAUSE_S, _LEASE_PAUSE_S = 0.05, 0.02, 0.2
_LIGHT_WRITE_PAUSE_S = 0.2
_TIMEOUTS_S = (120, 120)


class Write(NamedTuple):
    """One write, with monotonic times."""

    began: float
    ended: float
    has_failed: bool


class MemorySample(NamedTuple):
    """The anonymous memory of the member that holds most. The kernel can drop the rest, which is the mapped file."""

    at: float
    size: int


class Recording:
    """The samples. They are complete when ``recorded`` has ended."""

    def __init__(self) -> None:
        self.writes: list[Write] = []
        self.memory: list[MemorySample] = []

    def writes_during(self, began: float, ended: float) -> Sequence[Write]:
        """Return the writes that overlap a period. One that a job has delayed can end after the job."""
        return [write for write in self.writes if write.began <= ended and write.ended >= began]

    def memory_during(self, began: float, ended: float) -> Sequence[int]:
        """Return the sizes in a period."""
        return [sample.size for sample in self.memory if began <= sample.at <= ended]


@contextmanager
def recorded(hand: ByHand, urls: Sequence[str], *, only_writes: bool = False) -> Iterator[Recording]:
    """Write to each of these members. Unless ``only_writes``, also grant leases, and sample all members' memory."""
    ours, theirs = multiprocessing.Pipe()
    record = partial(_record, hand, urls, theirs, only_writes=only_writes)
    process = multiprocessing.get_context("fork").Process(target=record, daemon=True)
    process.start()
    theirs.close()

    recording = Recording()
    try:
        yield recording
        ours.send(None)
        recording.writes, recording.memory = ours.recv()
    finally:
        process.kill()
        process.join()


def _record(hand: ByHand, urls: Sequence[str], parent: Connection, *, only_writes: bool) -> None:
    processes.dies_with_parent()
    recording, stop = Recording(), Event()

    def repeat(step: Callable[[Kv], object], pause_s: float) -> None:
        with Kv(hand.tls, _TIMEOUTS_S) as kv:
            while not stop.wait(pause_s):
                step(kv)

    def write(url: str, kv: Kv) -> None:
        began, has_failed = time.monotonic(), False
        try:
            kv.put(url, "probe", "x")
        except FAILURES:
            has_failed = True
        recording.writes.append(Write(began, time.monotonic(), has_failed))

    def write_with_lease(kv: Kv) -> None:
        lease = kv.post(urls[0], "/v3/lease/grant", {"TTL": 60})["ID"]
        kv.post(urls[0], "/v3/kv/put", {"key": f"{int(lease):020}", "value": "eA==", "lease": lease})

    def sample_memory(_kv: Kv) -> None:
        recording.memory.append(MemorySample(time.monotonic(), max(_anonymous_bytes(hand.pids()))))

    # With all three members, the usual pause would make the probe a load of its own.
    write_pause_s = _LIGHT_WRITE_PAUSE_S if only_writes else _WRITE_PAUSE_S
    steps: list[tuple[Callable[[Kv], object], float]] = [(partial(write, url), write_pause_s) for url in urls]
    if not only_writes:
        steps += [(write_with_lease, _LEASE_PAUSE_S), (sample_memory, _MEMORY_PAUSE_S)]
    with ThreadPoolExecutor(len(steps)) as pool:
        running = [pool.submit(repeat, *step) for step in steps]
        parent.recv()
        stop.set()
    for future in running:
        future.result()
    parent.send((recording.writes, recording.memory))


def _anonymous_bytes(pids: Sequence[int]) -> Iterator[int]:
    for pid in pids:
        (kib,) = re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
        yield int(kib) * 1024

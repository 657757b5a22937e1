"""Measures what the functions' jobs cost a cluster with 1 GB and a load like that of Kubernetes.

``python -m benchmarks.load`` takes a quarter of an hour. The same load runs twice: without the jobs, and with them.
"""

from __future__ import annotations

import math
import os
import re
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks.by_hand import ByHand
from benchmarks.results import Results
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.settings.sizing import snapshot_count
from etcd_aws_cluster.backup.continuous.capture import capture
from etcd_aws_cluster.backup.continuous.verify import verify
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.repair.function import Repair
from etcd_aws_cluster.runtime.members import best_member, read_members
from etcd_aws_cluster.runtime.telemetry import logger
from lab import Lab
from lab.kv import Kv
from tools.etcd import benchmark_tool

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client

    from etcd_aws_cluster.etcd.client import EtcdClient

_WITHOUT, _WITH = "without our jobs", "with our jobs"
_PHASE_S: Final = 300
"""kube-apiserver compacts every five minutes, up to the revision of its last compaction."""
_SMALL: Final = ("--key-size=8", "--val-size=1000", "--key-space-size=100000")
_LARGE: Final = ("--key-size=16", "--val-size=50000", "--key-space-size=15000")
_LARGE_A_SECOND, _LEASES_A_SECOND, _WATCHES, _WRITERS = 5, 5, 10, 4
_FIGURES: Final = {
    "median": "50% in",
    "99th percentile": "99% in",
    "99.9th percentile": "99.9% in",
    "slowest": "Slowest:",
}


def put(hand: ByHand, urls: Sequence[str], *flags: str) -> str:
    """Write with etcd's benchmark tool, and return its report."""
    connection = [f"--endpoints={','.join(urls)}", f"--conns={len(urls)}", *hand.client_flags()]
    command = [str(benchmark_tool()), "put", *connection, *flags]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def figure(report: str, label: str) -> float:
    """Return the number after a label of that report."""
    return float(re.findall(rf"{re.escape(label)}\s+([0-9]+\.[0-9]+)", report)[-1])


@contextmanager
def repeated(job: Callable[[], object], every_s: float, after_s: float = 0) -> Iterator[None]:
    """Repeat a job in the background. If it fails, so does the benchmark."""
    stop = threading.Event()

    def repeat() -> None:
        due = time.monotonic() + after_s
        while not stop.wait(max(0, due - time.monotonic())):
            job()
            due = max(due + every_s, time.monotonic())

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        running.result()


class Jobs:
    """The functions' own code. Each job has a client of its own, as each function has.

    Args:
        loaded: The leader and a follower. They get the writes, and all jobs but the defragmentation.
        spare: The follower that is defragmented.
    """

    def __init__(self, s3: S3Client, hand: ByHand, loaded: Sequence[str], spare: str) -> None:
        for bucket in ("snapshots", "changes"):
            s3.create_bucket(Bucket=bucket)
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        self._s3, self._changes, self._loaded, self._spare = s3, ChangeBucket(s3, "changes"), loaded, spare
        self._hand = hand
        self.outcomes: list[str] = []

    def run(self, job: Callable[[EtcdClient], object]) -> None:
        """Run one of the other methods, and note its outcome."""
        began = time.monotonic()
        with self._hand.functions_client() as etcd:
            outcome = job(etcd)
        self.outcomes.append(f"{job.__name__}: {outcome}, {time.monotonic() - began:.0f} s")

    def store_changes(self, etcd: EtcdClient) -> bool:
        """Run the continuous backup."""
        return capture(etcd, self._loaded, (), self._backups(), self._changes, has_nat=False)

    def snapshot_and_verification(self, etcd: EtcdClient) -> object:
        """Take a snapshot, and compare it with the one before it plus the changes."""
        self._backups().take(etcd, best_member(read_members(etcd, self._loaded)), "")
        return verify(self._backups(), self._changes)

    def hash_check(self, etcd: EtcdClient) -> int:
        """Return how many different checksums the members have for their last compaction."""
        return len({etcd.hash_data(url, etcd.read_metrics(url).compact_revision) for url in self._loaded})

    def history(self, etcd: EtcdClient) -> int:
        """Return how many changes ``etcd-aws history`` shows."""
        repair = Repair(etcd, self._loaded, math.inf, buckets=(self._backups(), self._changes))
        return len(repair.changes("", 20)["changes"])

    def defragmentation(self, etcd: EtcdClient) -> None:
        """Defragment the spare follower."""
        etcd.defragment(self._spare)

    def _backups(self) -> SnapshotBucket:
        return SnapshotBucket(self._s3, "snapshots", Owner("bench"))


def measure(results: Results, column: str, hand: ByHand, loaded: Sequence[str], rate: int) -> None:
    """Run the load for five minutes."""
    memory: list[float] = []
    before = sum(hand.metric(url, "process_cpu_seconds_total") for url in hand.urls())
    with ExitStack() as stack, Kv(hand.tls, (120, 120)) as kv, Kv(hand.tls, (120, 120)) as compactor:
        revision = kv.put(loaded[0], "begin", "").revision

        def event() -> None:
            lease = kv.post(loaded[0], "/v3/lease/grant", {"TTL": 60})["ID"]
            kv.post(loaded[0], "/v3/kv/put", {"key": f"{int(lease):020}", "value": "eA==", "lease": lease})

        def read_memory() -> None:
            with hand.functions_client() as etcd:
                memory.extend(etcd.read_metrics(url).memory_bytes for url in hand.urls())

        compact = partial(compactor.post, loaded[0], "/v3/kv/compaction", {"revision": revision})
        for job in (repeated(event, 1 / _LEASES_A_SECOND), repeated(read_memory, 3), repeated(compact, _PHASE_S, 20)):
            stack.enter_context(job)
        large = stack.enter_context(ThreadPoolExecutor(1)).submit(
            put, hand, loaded, *_LARGE, f"--rate={_LARGE_A_SECOND}", f"--total={_LARGE_A_SECOND * _PHASE_S}"
        )
        # With more writers than the maximum was measured with, a slow write does not hold back the load.
        report = put(hand, loaded, *_SMALL, "--clients=64", f"--rate={rate}", f"--total={rate * _PHASE_S}")
        reports = report + large.result()
        stack.close()
    results.add("small writes a second", column, figure(report, "Requests/sec:"))
    for name, label in _FIGURES.items():
        results.add(f"{name} small write, ms", column, 1000 * figure(report, label))
    results.add("slowest large write, ms", column, 1000 * figure(large.result(), "Slowest:"))
    errors = re.findall(r"^  \[(\d+)\]\t", reports, re.MULTILINE)
    results.add("failed writes", column, sum(map(int, errors)))
    after = sum(hand.metric(url, "process_cpu_seconds_total") for url in hand.urls())
    results.add("processor time of all members, s", column, after - before)
    results.add("peak memory of a member, MB", column, max(memory) / 10**6)


def main() -> None:
    """Measure and print."""
    logger.setLevel("WARNING")
    results = Results(_WITHOUT, _WITH)
    flags = [f"--quota-backend-bytes={4 * 1024**3}", f"--snapshot-count={snapshot_count(read_settings({}))}"]
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as name,
        Lab(Path(name) / "lab") as lab,
        ByHand(Path(name) / "by-hand", Path(lab.state.etcd), flags) as hand,
        ExitStack() as stack,
    ):
        hand.form()
        follower, spare = (url for url in hand.urls() if url != hand.leader_url())
        loaded = [hand.leader_url(), follower]
        put(hand, loaded, *_LARGE, "--clients=8", "--sequential-keys", "--total=15000")
        put(hand, loaded, *_SMALL, "--clients=64", "--sequential-keys", "--total=100000")
        etcdctl = Path(lab.state.etcd).with_name("etcdctl")
        for number in range(_WATCHES):  # each gets 1 in 128 of the writes
            prefix = os.fsdecode(bytes([128 + 2 * number]))
            watch = [
                str(etcdctl),
                f"--endpoints={loaded[number % 2]}",
                *hand.client_flags(),
                "watch",
                "--prefix",
                prefix,
            ]
            watcher = stack.enter_context(subprocess.Popen(watch, stdout=subprocess.DEVNULL))
            stack.callback(watcher.kill)
        most = figure(put(hand, loaded, *_SMALL, f"--clients={_WRITERS}", "--total=15000"), "Requests/sec:")
        measure(results, _WITHOUT, hand, loaded, int(most / 2))
        jobs = Jobs(lab.client("s3"), hand, loaded, spare)
        jobs.run(jobs.store_changes)  # the first snapshot
        schedule = {
            jobs.store_changes: (60, 55),
            jobs.snapshot_and_verification: (_PHASE_S, 70),
            jobs.hash_check: (_PHASE_S, 100),
            jobs.history: (_PHASE_S, 160),
            jobs.defragmentation: (_PHASE_S, 220),
        }
        for job, times in schedule.items():
            stack.enter_context(repeated(partial(jobs.run, job), *times))
        measure(results, _WITH, hand, loaded, int(most / 2))
        size = hand.metric(follower, "etcd_mvcc_db_total_size_in_bytes")
    print(f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} processors, {size / 10**9:.1f} GB")
    print(f"{_WRITERS} writers reach {most:.0f} small writes a second\n\n{results.table()}\n", *jobs.outcomes, sep="\n")


if __name__ == "__main__":
    main()

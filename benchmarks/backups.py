"""Measures snapshots and restores beside etcdctl, etcdutl and the AWS CLI, and how much a snapshot slows down writers.

``python -m benchmarks.backups "1 MB"`` measures only the snapshot and the restore of that size, in a minute.
``python -m benchmarks.backups writes`` shows how often a cluster is saved, by how much is written to it.
"""

from __future__ import annotations

import base64
import os
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks.by_hand import ByHand
from benchmarks.results import BY_HAND, OURS, Results
from etcd_aws_cluster.backup.interval import interval_s, price
from etcd_aws_cluster.snapshot.checksum import SnapshotFile
from lab import Lab
from lab.deployment import aws_environment
from lab.kv import Kv
from lab.loopback_only import sealed
from lab.settings import PRODUCTION
from lab.torture.backups import disable_continuous_schedules
from tests.support.aws_cli import aws_cli
from tools.etcd import etcd as fetched_etcd

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from lab.client_tls import ClientTls

RATIO: Final = "ratio"
_OBJECT: Final = "s3://by-hand/snapshot.db"
_START_S: Final = 240.0
_VALUE: Final = "x" * 500_000
KEYS: Final = {"1 MB": 2, "1 GB": 2000}
_QUOTA_MIB: Final = 4096
_FEWEST_WRITES: Final = 200
_WRITE: Final = {"key": "YQ==", "value": "YQ=="}
_WRITE_S: Final = (10.0, 60.0)
_BATCH: Final = 100
_BATCHES: Final = 300
_HISTORY_S: Final = 66 * 60
"""etcd compacts what is older than an hour, ten times in that time."""


def main(only: str = "") -> int:
    """Measure and print everything, or only snapshot and restore of one size."""
    if only == "writes":
        return writes()
    if only and only not in KEYS:
        sys.exit(f"the argument is {only!r}, expected one of {[*KEYS, 'writes']}")
    results = Results(OURS, BY_HAND, RATIO)

    def add(row: str, ours: float, by_hand: float) -> None:
        for column, value in ((OURS, ours), (BY_HAND, by_hand), (RATIO, ours / by_hand)):
            results.add(row, column, value)

    with tempfile.TemporaryDirectory(prefix="bench-") as name, Lab(Path(name) / "lab") as lab:
        lab.deploy({**PRODUCTION, "etcd:quota_mib": str(_QUOTA_MIB)})
        disable_continuous_schedules(lab)  # both sides store and restore one snapshot, on the same processors
        lab.wait_in_service(3, _START_S)
        lab.client("s3").create_bucket(Bucket="by-hand")
        program, environment = aws_cli() / "aws", sealed(aws_environment(lab.state.aws_endpoint))
        # The lab's S3 computes the CLI's default checksum in Python, which takes minutes for a GB.
        environment |= {"AWS_REQUEST_CHECKSUM_CALCULATION": "when_required"}

        def copy(source: Path | str, target: Path | str) -> None:
            subprocess.run([program, "s3", "cp", "--quiet", source, target], env=environment, check=True)

        quota = f"--quota-backend-bytes={_QUOTA_MIB * 1024**2}"
        with ByHand(Path(name) / "by-hand", Path(lab.state.etcd), flags=[quota]) as hand:
            hand.form()
            snapshot = Path(name) / "snapshot.db"
            for size, keys in {only: KEYS[only]}.items() if only else KEYS.items():
                fill(lab.client_urls(), keys, lab.tls)
                fill(hand.urls(), keys, hand.tls)
                os.sync()  # or the first measurement pays for these writes
                ours = seconds(lambda: lab.etcd_aws("backup"))
                add(f"snapshot of {size}, s", ours, hand.save(snapshot, lambda path: copy(path, _OBJECT)))

                # By hand first: our restore is followed by a snapshot, which would slow down the next measurement.
                os.sync()
                by_hand = hand.restore(snapshot, lambda path: copy(_OBJECT, path))
                for instance_id in lab.instances():
                    lab.kill(instance_id)
                os.sync()
                ours = seconds(lambda: lab.etcd_aws("restore", "--yes", "--force"))
                add(f"restore of {size} into a lost cluster, s", ours, by_hand)
            if not only:
                for row, pair in writers(hand, Path(name)).items():
                    add(row, *pair)
    print(f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} processors\n")
    print(results.table())
    return 0


def writes() -> int:
    """Measure what a write of 100 bytes adds to a database until its history is compacted, and print the intervals."""
    value = base64.b64encode(b"x" * 100).decode()
    puts = [{"requestPut": {"key": base64.b64encode(b"%d" % n).decode(), "value": value}} for n in range(_BATCH)]
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as name,
        ByHand(
            Path(name), fetched_etcd() / "etcd", secure=False
        ) as hand,  # TLS and users add nothing to a write's size
        Kv() as kv,
    ):
        hand.form()
        sizes = []
        for _ in range(2):
            for _ in range(_BATCHES):
                kv.post(hand.leader_url(), "/v3/kv/txn", {"success": puts}, _WRITE_S)
            time.sleep(1)  # etcd writes to its file ten times a second
            sizes.append(int(kv.post(hand.leader_url(), "/v3/maintenance/status", {}, _WRITE_S)["dbSize"]))
    growth = (sizes[1] - sizes[0]) / (_BATCH * _BATCHES)
    print(f"{growth:.0f} bytes for each write")
    for rate in (1, 10, 20, 50, 100, 200, 500, 1000):
        size = int(rate * _HISTORY_S * growth)
        minutes = interval_s(price(size, is_same_zone=True, has_nat=False)) // 60
        print(f"{rate:5} writes a second: {size / 10**6:5.0f} MB, a snapshot every {minutes} min")
    return 0


def fill(urls: Sequence[str], keys: int, tls: ClientTls | None = None) -> None:
    """Write keys of half a megabyte."""
    with Kv(tls, _WRITE_S) as kv:
        for number in range(keys):
            kv.put(urls[0], f"filled/{number}", _VALUE)


def seconds(do: Callable[[], object]) -> float:
    """Return how long something takes."""
    began = time.monotonic()
    do()
    return time.monotonic() - began


def writers(hand: ByHand, folder: Path) -> dict[str, tuple[float, float]]:
    """Write to a member with one processor while a snapshot is taken of it, in both ways; returns milliseconds."""
    url = hand.leader_url()
    hand.give_one_processor(url)

    def ours() -> None:
        with hand.functions_client() as client, client.snapshot(url) as blobs:
            file = SnapshotFile(blobs)
            while file.read(1024**2):
                pass

    idle = delays(url, hand.tls, lambda: time.sleep(5))
    beside = delays(url, hand.tls, ours), delays(url, hand.tls, lambda: hand.save(folder / "again.db"))
    return {
        f"{what} write to a member with one processor{when}, ms": (values[0][part], values[1][part])
        for when, values in (("", (idle, idle)), (" during a snapshot of 1 GB", beside))
        for part, what in enumerate(("median", "99th percentile"))
    }


def delays(url: str, tls: ClientTls | None, do: Callable[[], object]) -> tuple[float, float]:
    """Write all the time while something is done; returns the median delay and the 99th percentile."""
    thread = threading.Thread(target=do)
    found: list[float] = []
    with Kv(tls) as kv:
        kv.post(url, "/v3/kv/put", _WRITE, _WRITE_S)  # the handshake and the login are not measured
        thread.start()
        while thread.is_alive() or len(found) < _FEWEST_WRITES:
            found.append(seconds(lambda: kv.post(url, "/v3/kv/put", _WRITE, _WRITE_S)) * 1000)
            time.sleep(0.002)
    found.sort()
    return found[len(found) // 2], found[len(found) * 99 // 100]


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

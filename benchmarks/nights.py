"""Switches a cluster off and on again many times while clients write, and counts what is lost."""

from __future__ import annotations

import argparse
import os
import random
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks.results import figures
from lab import Lab
from lab.clients import Clients
from lab.history import lost_writes
from lab.settings import PRODUCTION

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_SETTLE_S: Final = 300.0


def main() -> int:
    """Measure and print. Return 1 if a write was lost."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.nights", description=__doc__)
    parser.add_argument("--nights", type=int, default=30, help="how often the cluster is off (default: 30)")
    parser.add_argument("--seed", type=int, default=1, help="another seed chooses other nights whose snapshots fail")
    options = parser.parse_args()
    dice = random.Random(options.seed)  # noqa: S311 - no secret
    failing = [dice.random() < 1 / 4 for _ in range(options.nights)]
    with tempfile.TemporaryDirectory(prefix="bench-") as name, Lab(Path(name) / "lab") as lab:
        lab.deploy(PRODUCTION)
        lab.wait_in_service(3, _SETTLE_S)
        took_s = list[float]()
        with Clients(lab.client_urls, lab.tls, writers=2, pause_s=0.03) as clients:
            for fails in failing:
                took_s.append(spend_night(lab, clients, fails=fails))
                after = " after a snapshot that failed" * fails
                print(f"night {len(took_s)}{after}: {took_s[-1]:.1f} s", file=sys.stderr, flush=True)
        written = clients.history.writes
        lost = lost_writes(written, clients.kept(), shown=None)
    print(f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} processors: {summary(took_s, sum(failing), len(written))}")
    print(f"lost writes: {len(lost)}", *lost[:10], sep="\n")
    return 1 if lost else 0


def summary(took_s: Sequence[float], failed: int, written: int) -> str:
    """Return the result in a sentence."""
    return (
        f"{len(took_s)} nights, {failed} of them with failing snapshots, and {written} acknowledged writes. In the "
        f"morning etcd accepted writes again in {figures(took_s)} s"
    )


def spend_night(lab: Lab, clients: Clients, *, fails: bool) -> float:
    """Have no instances for a moment, and return the seconds until etcd acknowledges a write again."""
    if fails:
        with _without_backups(lab):
            lab.scale(0)
            lab.wait_for(lambda: lab.run_now(_SETTLE_S)["reason"] == "DATA_NOT_SAVED", _SETTLE_S, "the refusal")
    lab.scale(0)
    lab.wait_for(lambda: not lab.instances() or (fails and not lab.run_now(_SETTLE_S)), _SETTLE_S, "the night")
    before, began = len(clients.history.writes), time.monotonic()
    lab.scale(3)
    lab.wait_for(lambda: len(clients.history.writes) > before, _SETTLE_S, "clients to write again")
    took_s = clients.history.writes[before].ended - began
    lab.wait_in_service(3, _SETTLE_S)
    return took_s


@contextmanager
def _without_backups(lab: Lab) -> Iterator[None]:
    """Take the backup function's rights to the bucket away."""
    s3 = lab.client("s3")
    bucket = lab.backup_bucket()
    policy = s3.get_bucket_policy(Bucket=bucket)["Policy"]
    s3.put_bucket_policy(Bucket=bucket, Policy=policy.replace("/backup/", "/nobody/"))
    try:
        yield
    finally:
        s3.put_bucket_policy(Bucket=bucket, Policy=policy)


if __name__ == "__main__":
    sys.exit(main())

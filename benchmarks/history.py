"""Measures what reading changes costs a member, and how fast ``etcd-aws history`` searches.

``python -m benchmarks.history member``, ``small-keys`` or ``search`` measures only one part.
"""

from __future__ import annotations

import gzip
import hashlib
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.history_job import peak_memory_mb
from benchmarks.results import Results
from benchmarks.slow_s3 import SlowS3, slow_s3
from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

_PROCESSOR_TIME, _WALL_TIME, _MEMORY = "processor time, s", "wall time, s", "peak memory, MB"
_LISTINGS = "ratio to one listing"
_PARTS = ("member", "small-keys", "search")
_SMALL_KEYS = 400_000
_PATIENT = timedelta(minutes=1)
_KEYS_PER_TRANSACTION = 125
_WRITES_PER_MINUTE, _MINUTES_PER_DAY = 6000, 1440


class Cost(NamedTuple):
    """Whether a job has found its change, and the figures for its row."""

    has_found: bool
    figures: Mapping[str, float]


class Member:
    """One etcd process with a bucket for its changes."""

    def __init__(self, hosts: RealEtcd, client: EtcdClient, s3: SlowS3) -> None:
        self._client = client
        self.s3 = s3
        hosts.form(["a"])
        self._endpoint = hosts.endpoint("a")
        self._process = Path(f"/proc/{hosts.pid('a')}")
        eventually(lambda: client.read(self._endpoint).is_linearizable)
        self.cluster = f"{client.read(self._endpoint).cluster_id or 0:x}"

    def call(self, path: str, **body: object) -> None:
        """Send a write to etcd, and wait until it is applied."""
        try:
            self._client.call(self._endpoint, path, body, _PATIENT)
        except EtcdError as error:
            if "request timed out" not in error.message:  # on a busy machine. etcd applies it all the same
                raise
            eventually(lambda: self._client.read(self._endpoint).is_linearizable)

    def create(self, keys: Sequence[bytes]) -> None:
        """Write each key with a small value."""
        value = _text(bytes(110))
        for start in range(0, len(keys), _KEYS_PER_TRANSACTION):
            batch = keys[start : start + _KEYS_PER_TRANSACTION]
            self.call("/kv/txn", success=[{"request_put": {"key": _text(key), "value": value}} for key in batch])

    def advance(self, revisions: int) -> None:
        """Add revisions that no search is looking for."""
        for _ in range(revisions):
            self.call("/kv/put", key=_text(b"/other"))

    def run(self, job: str, prefix: str = "", lines: int = 20) -> Any:  # noqa: ANN401 - JSON
        """Run a job, and return what it prints."""
        command = [sys.executable, "-m", "benchmarks.history_job", job, self._endpoint, self.s3.url, prefix, str(lines)]
        return json.loads(subprocess.check_output(command))

    def cost_of(self, job: str, prefix: str) -> Cost:
        """Run a job, and return what it has cost the member."""
        (self._process / "clear_refs").write_text("5")  # resets the peak of its memory
        before = self._processor_s()
        has_found = self.run(job, prefix)["has_found"]
        figures = {_PROCESSOR_TIME: self._processor_s() - before, _MEMORY: peak_memory_mb(self._process.name)}
        return Cost(has_found, figures)

    def _processor_s(self) -> float:
        return sum(int(each.read_text().split()[0]) for each in self._process.glob("task/*/schedstat")) / 10**9


@contextmanager
def new_member() -> Iterator[Member]:
    """Yield an empty member."""
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        closing(RealEtcd(find_binary(V3[-1]), Path(folder), ["--unsafe-no-fsync"])) as hosts,
        EtcdClient(connect_timeout=_PATIENT, read_timeout=_PATIENT) as client,
        slow_s3() as s3,
    ):
        yield Member(hosts, client, s3)


def _text(raw: bytes) -> str:
    return b64encode(raw).decode()


def after_deletion(member: Member, job: str, count: int) -> Cost:
    """Measure a job after one deletion of so many keys."""
    member.create([b"/app/sessions/%08d" % number for number in range(count)])
    member.run("backup")
    member.call("/kv/deleterange", key=_text(b"/app/"), range_end=_text(b"/app0"))
    return member.cost_of(job, "/app/")


def after_older_deletion(member: Member) -> Cost:
    """Measure ``history`` after a deletion of keys like Vault's, which is in no backup and too old for a watch."""
    digests = (hashlib.sha256(b"%d" % number).hexdigest() for number in range(_SMALL_KEYS))
    member.create([f"/vault/sys/expire/id/auth/kubernetes/login/h{digest}".encode() for digest in digests])
    member.advance(10_000)
    listing = member.cost_of("listing", "/vault/")

    member.call("/kv/deleterange", key=_text(b"/vault/"), range_end=_text(b"/vault0"))
    member.advance(1500)
    history = member.cost_of("history", "/vault/")

    ratio = history.figures[_PROCESSOR_TIME] / listing.figures[_PROCESSOR_TIME]
    return Cost(listing.has_found and history.has_found, {**history.figures, _LISTINGS: ratio})


def after_large_values(member: Member, job: str) -> Cost:
    """Measure a job after 400 writes of 300 kB. The search is for another key, which is small."""
    member.run("backup")
    for _ in range(400):
        member.call("/kv/put", key=_text(b"/large"), value=_text(bytes(300_000)))
    member.call("/kv/put", key=_text(b"/app/small"))
    return member.cost_of(job, "/app/")


def search_of_a_day(member: Member) -> Cost:
    """Search 7 days of changes for a key that was last changed a day ago."""
    # The stored changes have to lead up to the member's revision. To save time, each object's name claims only one
    # revision, and the days before the search's end belong to an earlier cluster ID.
    revisions = _MINUTES_PER_DAY + 20
    member.advance(revisions)
    member.call("/kv/compaction", revision=str(revisions + 1))

    dice = random.Random(0)  # noqa: S311 - no secret
    events = [_event(b"/app/sessions/%08d" % dice.randrange(10**8), 2, dice) for _ in range(_WRITES_PER_MINUTE)]
    usual_content = _segment_content(events)
    for age in range(7 * _MINUTES_PER_DAY):
        read_ms = int(time.time() - 60 * age) * 1000
        segment = Segment(member.cluster, read_ms, revisions - age, revisions - age + 1)
        if age >= revisions:
            segment = Segment("earlier", read_ms, 10**6 - age, 10**6 - age + 1)
        content = usual_content
        if age in {_MINUTES_PER_DAY - 1, _MINUTES_PER_DAY}:
            content = _segment_content([*events, _event(b"/app/config", segment.until, dice)])
        member.s3.objects[segment.key] = content

    result = member.run("search", "/app/config", lines=1)
    figures = {_PROCESSOR_TIME: result["processor_s"], _WALL_TIME: result["wall_s"], _MEMORY: result["memory_mb"]}
    return Cost(result["has_found"], figures)


def _event(key: bytes, revision: int, dice: random.Random) -> Mapping[str, object]:
    revisions = {"create_revision": "1", "mod_revision": str(revision), "version": "2"}
    return {"kv": {"key": _text(key), **revisions, "value": _text(dice.randbytes(100))}}


def _segment_content(events: list[Mapping[str, object]]) -> bytes:
    lines = ({"events": events[start : start + 1000]} for start in range(0, len(events), 1000))
    return gzip.compress("".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines).encode(), 1)


def main(only: str = "") -> None:
    """Measure and print."""
    if only and only not in _PARTS:
        sys.exit(f"the argument is {only!r}, expected one of {', '.join(_PARTS)}")
    parts = [only] if only else _PARTS

    measures: dict[str, Callable[[Member], Cost]] = {}
    if "member" in parts:
        for job in ("backup", "history"):
            for count in (10_000, 100_000):
                measures[f"{job}, {count:,} keys deleted"] = partial(after_deletion, job=job, count=count)
            measures[f"{job}, 400 values of 300 kB"] = partial(after_large_values, job=job)
    if "small-keys" in parts:
        measures[f"history, {_SMALL_KEYS:,} keys deleted earlier"] = after_older_deletion
    if "search" in parts:
        measures["search of a day"] = search_of_a_day

    results = Results(_PROCESSOR_TIME, _WALL_TIME, _MEMORY, _LISTINGS)
    for name, measure in measures.items():
        with new_member() as member:
            cost = measure(member)
        row = name if cost.has_found else f"{name} (gave up)"
        for column, value in cost.figures.items():
            results.add(row, column, value)
    print(f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} processors, etcd {V3[-1]}\n\n{results.table()}")


if __name__ == "__main__":
    main(*sys.argv[1:2])

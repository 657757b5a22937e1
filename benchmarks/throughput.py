"""What small requests cost, with and without a separate HTTP port (docs/contributing/benchmarks.md#throughput)."""

import argparse
import itertools
import json
import os
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.by_hand import ByHand
from benchmarks.deployed import Deployed
from benchmarks.generator import Report, generate_load
from benchmarks.results import Results
from lab import Lab
from lab.client_tls import ClientFiles
from lab.etcdctl import Etcdctl
from lab.paths import LabError
from lab.processes import processor_s
from tools.etcd import benchmark_tool
from tools.etcd import etcd as etcd_folder

_ONE_PORT: Final = "recommended"
_TWO_PORTS: Final = "with `etcd_http_port`"
_BY_HAND: Final = "by hand, two ports"

_KEYS: Final = 12_000
_VALUE_BYTES: Final = 256
_KEY_TO_GET: Final = "/throughput"
"""The generator gets only one key, and succeeds if it is missing. Its own keys have NUL bytes, so none can be named."""

_PUT: Final = ("put", f"--val-size={_VALUE_BYTES}", f"--key-space-size={_KEYS}", "--sequential-keys")
_GET: Final = ("range", _KEY_TO_GET, "--consistency=l")


class _Load(NamedTuple):
    name: str
    command: Sequence[str]
    at_once: int
    requests: int


_CONCURRENT_PUTS: Final = _Load("put, 200 at once", _PUT, at_once=200, requests=_KEYS)
_CONCURRENT_GETS: Final = _Load("get, 200 at once", _GET, at_once=200, requests=16_000)
_LOADS: Final = (
    _CONCURRENT_PUTS,
    _CONCURRENT_GETS,
    _Load("put, one at a time", _PUT, at_once=1, requests=1_500),
    _Load("get, one at a time", _GET, at_once=1, requests=1_500),
)

_COMPARED_LOADS: Final = (_CONCURRENT_PUTS, _CONCURRENT_GETS)

_ProcessorTimes = Mapping[tuple[_Load, str], Sequence[float]]
"""The processor time for a request in each round, by load and name of the cluster."""


class _Cluster(NamedTuple):
    name: str
    urls: list[str]
    pids: list[int]
    administrator: ClientFiles

    def etcdctl(self, *arguments: str) -> str:
        return Etcdctl(etcd_folder() / "etcd", self.urls).run(*self._tls_flags(), *arguments)

    def run(self, load: _Load) -> Report:
        # One "connection" is a client of etcd, which connects to each member and sends to them in turns.
        connection = [f"--endpoints={','.join(self.urls)}", "--conns=1", *self._tls_flags()]
        return generate_load([*load.command, f"--clients={load.at_once}", f"--total={load.requests}", *connection])

    def _tls_flags(self) -> list[str]:
        """The certificate names the user. A login with ``--user`` would add a password check to the measured time."""
        files = self.administrator
        return [f"--cacert={files.ca}", f"--cert={files.certificate}", f"--key={files.key}"]


def main() -> None:
    """Print the figures of the three clusters, and the ratios of their processor times."""
    argparse.ArgumentParser(prog="python -m benchmarks.throughput", description=__doc__).parse_args()

    # These may run Go's compiler, which should have all processors.
    benchmark_tool()
    etcd_folder()
    os.environ["GOMAXPROCS"] = "1"  # each member inherits it

    with (
        _deployed(_ONE_PORT, {}) as one_port,
        _deployed(_TWO_PORTS, {"etcd:etcd_http_port": "2382"}) as two_ports,
        _by_hand() as by_hand,
    ):
        clusters = [one_port, two_ports, by_hand]
        for cluster in clusters:
            _prepare(cluster)
        results, processor_times = _measure_in_turns(clusters)

    print(f"\n{results.table()}\n\n{_ratios_table(processor_times)}")


@contextmanager
def _deployed(name: str, settings: Mapping[str, str]) -> Iterator[_Cluster]:
    """Deploy a cluster in a lab of its own. Fail afterwards if a function ran while the cluster was in use."""
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as on_disk,
        tempfile.TemporaryDirectory(prefix="bench-", dir="/dev/shm") as in_memory,
        Lab(Path(on_disk)) as lab,
    ):
        # Only the hosts' files are in memory, because /dev/shm may forbid running the functions' code.
        (lab.directory / "instances").symlink_to(in_memory)
        lab.hold_backup_schedules()
        stack = Deployed(lab)
        stack.deploy(settings)
        administrator = lab.operator_tls.ready()
        stack.settle()

        idle_since_ms = int(time.time() * 1000)
        yield _Cluster(name, stack.urls(), stack.pids(), administrator)
        if lines := lab.function_log(since_ms=idle_since_ms):
            raise LabError(f"{name}: a function ran during the measurement, and logged: {lines[0]}")


@contextmanager
def _by_hand() -> Iterator[_Cluster]:
    with (
        tempfile.TemporaryDirectory(prefix="bench-", dir="/dev/shm") as in_memory,
        ByHand(Path(in_memory), etcd_folder() / "etcd", http_port=True) as hand,
    ):
        hand.form()
        if hand.tls is None:
            raise LabError("the cluster by hand has no TLS")
        yield _Cluster(_BY_HAND, hand.urls(), hand.pids(), hand.tls.named_files)


def _prepare(cluster: _Cluster) -> None:
    """Check that requests are authenticated, and create all keys, so that the first round is like the others."""
    status = json.loads(cluster.etcdctl("auth", "status", "--write-out=json"))
    if not status.get("enabled"):
        raise LabError(f"{cluster.name}: authentication is not enabled")

    cluster.etcdctl("put", _KEY_TO_GET, "x" * _VALUE_BYTES)
    cluster.run(_CONCURRENT_PUTS)


def _measure_in_turns(clusters: Sequence[_Cluster]) -> tuple[Results, _ProcessorTimes]:
    """Measure one round in each possible order of the clusters."""
    results = Results(*(cluster.name for cluster in clusters))
    processor_times = defaultdict(list)
    for order in itertools.permutations(clusters):
        for load in _LOADS:
            for cluster in order:
                before_s = processor_s(cluster.pids)
                report = cluster.run(load)
                request_s = (processor_s(cluster.pids) - before_s) / load.requests

                processor_times[load, cluster.name].append(request_s)
                results.add(f"{load.name}: requests a second", cluster.name, report.requests_per_s)
                results.add(f"{load.name}: 99th percentile, ms", cluster.name, report.p99_s * 1e3)
                results.add(f"{load.name}: processor time, µs", cluster.name, request_s * 1e6)
    return results, processor_times


def _ratios_table(processor_times: _ProcessorTimes) -> str:
    lines = ["| ratio of processor times | measured |", "| --- | --- |"]
    for load in _COMPARED_LOADS:
        for first, second in ((_ONE_PORT, _TWO_PORTS), (_TWO_PORTS, _BY_HAND)):
            ratios = _ratios(processor_times[load, first], processor_times[load, second])
            measured = f"{statistics.median(ratios):.2f} [{min(ratios):.2f} to {max(ratios):.2f}]"
            lines.append(f"| {load.name}: {first} / {second} | {measured} |")
    return "\n".join(lines)


def _ratios(dividends: Sequence[float], divisors: Sequence[float]) -> list[float]:
    """Compare within each round, because the machine's speed and the databases' size change between rounds."""
    return [dividend / divisor for dividend, divisor in zip(dividends, divisors, strict=True)]


if __name__ == "__main__":
    main()

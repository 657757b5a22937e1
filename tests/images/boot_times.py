"""Measures how long a first boot takes until etcd serves (docs/contributing/benchmarks.md).

``unshare --mount pytest -qs tests/images/boot_times.py``. It uses the tests' fixtures, but runs only if it is named.
"""

from __future__ import annotations

import hashlib
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import closing

import pytest

from tests.images.cloud import Cloud, CloudServer
from tests.images.instance import ALONE, ARCHIVE_KEY, TLS, MachineInstance
from tests.images.machine import Machine, eventually

pytestmark = [pytest.mark.debian_root, pytest.mark.timeout(900)]

ROUNDS = 3
EVENTS = ("etcd's unit begins", "etcd starts", "etcd serves")
BYTES_PER_S = 20e6


def boot(machine: Machine, artifacts: dict[str, bytes]) -> list[float]:
    """Return the seconds from power-on until etcd's unit begins, until etcd starts, and until it serves."""
    cloud = Cloud(ssm=[ALONE], objects=artifacts)
    cloud.before_download = lambda name: time.sleep(len(artifacts[name]) / BYTES_PER_S)
    instance = MachineInstance(machine, cloud, hashlib.sha256(artifacts[ARCHIVE_KEY]).hexdigest())
    instance.set_user_data(**TLS)
    with closing(CloudServer(cloud, machine.in_its_network)):
        began = time.monotonic()  # the machine has the same clock
        machine.power_on()
        eventually(lambda: machine.unit_is("etcd", "active"), "etcd", lambda: machine.journal("etcd"))
        microseconds = [
            int(machine.systemctl("show", f"--property={moment}TimestampMonotonic", "--value", "etcd"))
            for moment in ("InactiveExit", "ExecMainStart", "ActiveEnter")
        ]
        machine.cut_power()
    return [moment / 1e6 - began for moment in microseconds]


def test_print_the_times(make_machine: Callable[..., Machine], artifacts: dict[str, bytes]) -> None:
    rounds = [boot(make_machine(), artifacts) for _ in range(ROUNDS)]

    lines = ["", "| from power-on until | seconds |", "|---|---|"]
    for event, times in zip(EVENTS, zip(*rounds, strict=True), strict=True):
        lines.append(f"| {event} | {statistics.median(times):.1f} [{min(times):.1f} to {max(times):.1f}] |")
    sys.stdout.write("\n".join(lines) + "\n")

"""Measures first boots with today's setup script and with that of a release, in turns (docs/images.md).

``unshare --mount pytest -qs tests/images/boot_times.py``. It uses the tests' fixtures, but runs only if it is named.
"""

from __future__ import annotations

import hashlib
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest

from etcd_aws_cdk.user_data import host_files
from lab.paths import ROOT
from tests.images.cloud import Cloud, CloudServer
from tests.images.instance import ALONE, TLS, Instance
from tests.images.machine import Machine, eventually
from tests.support.releases import commits

pytestmark = [pytest.mark.debian_root, pytest.mark.timeout(900)]

BEFORE = commits()["0.2.0"]
ROUNDS = 3
BYTES_PER_S = 20e6
_FILES = "infra/user_data/files"  # in that release


def boot(machine: Machine, artifacts: dict[str, bytes], files: Path) -> list[float]:
    """Return the seconds from power-on until etcd's unit begins, until etcd starts, and until it serves."""
    cloud = Cloud(ssm=[ALONE], objects=artifacts)
    cloud.before_download = lambda name: time.sleep(len(artifacts[name]) / BYTES_PER_S)
    instance = Instance(machine, cloud, hashlib.sha256(artifacts["archives/etcd.tar.gz"]).hexdigest())
    with patch.object(sys.modules[host_files.__module__], "_FILES", files):
        instance.has_user_data(**TLS)
    with closing(CloudServer(cloud, machine.in_its_network)):
        began = time.monotonic()  # the machine has the same clock
        machine.power_on()
        eventually(lambda: machine.unit_is("etcd", "active"), "etcd", lambda: machine.journal("etcd"))
        microseconds = [
            int(machine.said("show", f"--property={moment}TimestampMonotonic", "--value", "etcd"))
            for moment in ("InactiveExit", "ExecMainStart", "ActiveEnter")
        ]
        machine.cut_power()
    return [each / 1e6 - began for each in microseconds]


def test_print_the_times(assembled: Callable[..., Machine], artifacts: dict[str, bytes], tmp_path: Path) -> None:
    folders = {BEFORE: shutil.copytree(ROOT / _FILES, tmp_path / "files"), "now": ROOT / _FILES}
    script = subprocess.check_output(["git", "show", f"{BEFORE}:{_FILES}/setup.sh"], cwd=ROOT)
    (folders[BEFORE] / "setup.sh").write_bytes(script)
    rounds = [{name: boot(assembled(), artifacts, files) for name, files in folders.items()} for _ in range(ROUNDS)]
    lines = ["", "| seconds from power-on | etcd's unit begins | etcd starts | etcd serves |", "|---|---|---|---|"]
    for name in folders:
        columns = zip(*(each[name] for each in rounds), strict=True)
        cells = (f"{statistics.median(each):.1f} ({min(each):.1f} to {max(each):.1f})" for each in columns)
        lines.append(f"| {name} | {' | '.join(cells)} |")
    sys.stdout.write("\n".join(lines) + "\n")

"""Runs the restore test of one snapshot file for ``benchmarks.inspection``, in a process of its own."""

import json
import math
import os
import shutil
import sys
from pathlib import Path
from typing import IO
from unittest.mock import Mock, patch

import etcd_aws_cluster.backup.function  # noqa: F401 - all of the function's modules count towards its memory
from etcd_aws_cluster.backup.inspection import Inspector
from etcd_aws_cluster.backup.restores import Restores
from etcd_aws_cluster.buckets.metadata import Owner
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.runtime.settings import FunctionSettings
from etcd_aws_cluster.runtime.telemetry import logger
from etcd_aws_cluster.snapshot.mvcc import Database

_SETTINGS = FunctionSettings(
    cluster_name="bench",
    parameter_prefix="",
    launch_hook_name="",
    terminate_hook_name="",
    policy=Policy(),
    etcd_quota_bytes=8 * 1024**3,
)


def _processor_s() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


@patch("etcd_aws_cluster.backup.trial_restore._TIMEOUT_S", 3600)  # a busy machine must not end the measurement
def main(path: Path, memory_mib: int) -> None:
    """Verify the snapshot, assemble another as continuous backup would, and verify that. Print the result and times."""
    logger.setLevel("ERROR")
    began_s = _processor_s()
    times = {}

    def download(_snapshot: object, file: IO[bytes]) -> None:
        with path.open("rb") as source:
            shutil.copyfileobj(source, file)

    def assemble(_point: object, file: IO[bytes]) -> None:
        times["verification_s"] = _processor_s() - began_s
        with path.open("rb") as source:
            database = Database(source)
            database.write(file, events=list, ttls={}, until=database.revision)

    newest = Mock(snapshot={"key": path.name, "time": "", "version": "", "bytes": path.stat().st_size})
    backups = Mock(own=lambda: iter([newest]), download=download, deadline=math.inf, owner=Owner("bench"))
    inspector = Inspector(backups=backups, settings=_SETTINGS, users=(), memory_bytes=memory_mib * 1024**2)
    result = Restores(backups, Mock(write=assemble), inspector).test()

    times["test_s"] = _processor_s() - began_s
    print(json.dumps({**result, **times}))


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))

"""How long ``restore-keys --prune`` takes to roll back renamed keys, beside a plain loop of transactions."""

import argparse
import json
import tempfile
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, Final

from benchmarks.results import Results
from etcd_aws_cluster.api.backup_operations import TakeSnapshot
from etcd_aws_cluster.api.names import backup_name, repair_name
from lab import Lab
from lab.kv import Kv
from lab.paths import LabError
from lab.settings import PRODUCTION

_OURS: Final = "`restore-keys`, s"
_FLOOR: Final = "loop and snapshots, s"
_RATIO: Final = "ratio"
_MEMORY: Final = "function's peak memory, MiB"
_PREFIX: Final = "/shop/"
_VALUE: Final = "x" * 100
_MAX_OPERATIONS: Final = 128
_PAGE_KEYS: Final = 10_000
_TIMEOUT_S: Final = 240.0


class _Application:
    """The keys under the prefix, through etcd's JSON gateway, which the function uses too. All names are in base64."""

    def __init__(self, kv: Kv, url: str) -> None:
        self._kv = kv
        self._url = url

    def call(self, path: str, **body: object) -> dict[str, Any]:
        """Call a method of etcd's key-value API."""
        return self._kv.post(self._url, f"/v3/kv/{path}", body)

    def read(self, revision: int = 0) -> dict[str, str]:
        """Return the keys and values at a revision, by default the current one."""
        values: dict[str, str] = {}
        key_range = _range(_PREFIX)
        while True:
            page = self.call("range", **key_range, revision=revision, limit=_PAGE_KEYS)
            values |= {kv["key"]: kv["value"] for kv in page.get("kvs", ())}
            if not page.get("more"):
                return values
            key_range["key"] = b64encode(b64decode(page["kvs"][-1]["key"]) + b"\0").decode()

    def change(self, puts: Mapping[str, str], deletes: Iterable[str] = ()) -> None:
        """Write and delete keys without conditions, in the largest transactions that etcd accepts."""
        operations: list[object] = [{"request_put": {"key": key, "value": value}} for key, value in puts.items()]
        operations += [{"request_delete_range": {"key": key}} for key in deletes]
        for start in range(0, len(operations), _MAX_OPERATIONS):
            self.call("txn", success=operations[start : start + _MAX_OPERATIONS])

    def revision(self) -> int:
        """Return the current revision."""
        return int(self.call("range", key=_base64(_PREFIX))["header"]["revision"])


def main() -> None:
    """Measure each size once, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.rollback", description=__doc__)
    parser.add_argument("--keys", type=int, nargs="+", default=[1000, 100_000, 250_000], help="the sizes to measure")
    parser.add_argument(
        "--from-snapshot", action="store_true", help="let the command read a snapshot, not etcd's history"
    )
    options = parser.parse_args()
    counts = sorted(options.keys)  # the peak memory of a process only rises

    results = Results(_OURS, _FLOOR, _RATIO, _MEMORY)
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, Lab(Path(folder, "lab")) as lab:
        _deploy(lab)
        with Kv(lab.tls, (_TIMEOUT_S, _TIMEOUT_S)) as kv:
            application = _Application(kv, lab.client_urls()[0])
            for count in counts:
                for column, value in _measure(lab, application, count, from_snapshot=options.from_snapshot).items():
                    results.add(f"{count:,} keys", column, value)
    print(results.table())


def _deploy(lab: Lab) -> None:
    """Deploy one member, and start the functions. More members on one machine would slow both sides alike."""
    lab.hold_backup_schedules()
    lab.deploy(PRODUCTION | {"etcd:size": "1"})
    lab.wait_in_service(1, _TIMEOUT_S)
    lab.run_now(_TIMEOUT_S)  # this run enables authentication, unless an earlier one has
    _store_snapshot(lab)
    lab.etcd_aws("history", _PREFIX)


def _measure(lab: Lab, application: _Application, count: int, *, from_snapshot: bool) -> Mapping[str, float]:
    """Rename the keys. The loop rolls that back, and the command rolls back the loop, which is the same work."""
    application.call("deleterange", **_range(_PREFIX))
    application.call("compaction", revision=application.revision(), physical=True)

    application.change(_items("v1", count))
    original_revision = application.revision()
    renamed = _items("v2", count)
    application.change(renamed)
    application.call("deleterange", **_range(f"{_PREFIX}v1/"))
    restore_point = ["--before", str(application.revision() + 1)]
    if from_snapshot:
        lab.etcd_aws("backup", "--name", f"renamed-{count}")
        restore_point = ["--at", f"name=renamed-{count}"]

    floor_s = _timed(lambda: _plain_rollback(lab, application, original_revision))
    if from_snapshot:
        application.call("compaction", revision=application.revision(), physical=True)
    ours_s = _timed(lambda: lab.etcd_aws("restore-keys", _PREFIX, "--prefix", "--prune", *restore_point, "--yes"))
    if application.read() != renamed:
        raise LabError(f"the rollback of {count} keys was not exact")
    return {_OURS: ours_s, _FLOOR: floor_s, _RATIO: ours_s / floor_s, _MEMORY: _peak_memory_mib(lab)}


def _plain_rollback(lab: Lab, application: _Application, revision: int) -> None:
    """The floor: it has no preview, no conditions, no check of the result, and no program to start."""
    _store_snapshot(lab)
    earlier = application.read(revision)
    present = application.read()
    changed = {key: value for key, value in earlier.items() if present.get(key) != value}
    application.change(changed, (key for key in present if key not in earlier))
    _store_snapshot(lab)


def _store_snapshot(lab: Lab) -> None:
    event = json.dumps(TakeSnapshot("manual").event())
    response = lab.client("lambda").invoke(FunctionName=backup_name(lab.state.cluster), Payload=event)
    result = json.load(response["Payload"])
    if not result.get("bytes"):
        raise LabError(f"no snapshot was stored: {result}")


def _peak_memory_mib(lab: Lab) -> float:
    """Return the highest resident memory that a process of the lab's repair function has had."""
    variable = f"AWS_LAMBDA_FUNCTION_NAME={repair_name(lab.state.cluster)}".encode()
    threads = Path(f"/proc/{lab.state.processes['local-aws'].pid}/task").iterdir()
    children = [Path(f"/proc/{pid}") for thread in threads for pid in (thread / "children").read_text().split()]
    functions = [child for child in children if variable in (child / "environ").read_bytes().split(b"\0")]
    return max(int((process / "status").read_text().split("VmHWM:")[1].split()[0]) for process in functions) / 1024


def _timed(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def _items(folder: str, count: int) -> dict[str, str]:
    value = _base64(_VALUE)
    return {_base64(f"{_PREFIX}{folder}/{number:06}"): value for number in range(count)}


def _range(folder: str) -> dict[str, str]:
    return {"key": _base64(folder), "range_end": _base64(folder.removesuffix("/") + "0")}


def _base64(text: str) -> str:
    return b64encode(text.encode()).decode()


if __name__ == "__main__":
    main()

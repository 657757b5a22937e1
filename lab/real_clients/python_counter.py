"""Three Python processes contend for one lock, and increment a counter under it."""

import base64
import json
import threading
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from lab.paths import LabError
from lab.real_clients.host import ClientError

if TYPE_CHECKING:
    from lab import Lab
    from lab.real_clients.host import Host
    from lab.real_clients.python_example import PythonExample

_PREFIX: Final = "/shop/counter/"
_WAIT_S: Final = 300.0


class LostIncrementError(LabError):
    """The counter differs from the number of markers, so two processes were in the lock's block at the same time."""


class Increment(NamedTuple):
    """An increment that etcd has acknowledged. ``marker`` is the key that the same transaction has written."""

    marker: str
    revision: int
    cluster_id: int


def check_counter(count: int, markers: Collection[str], acknowledged: Collection[Increment]) -> None:
    """Compare etcd's keys with what the processes were told. An increment whose response was lost has a marker too.

    Raises:
        LabError: an increment or a marker is missing.
    """
    if count != len(markers):
        raise LostIncrementError(f"The counter is {count}, but {len(markers)} increments have a marker.")

    missing = [increment for increment in acknowledged if increment.marker not in markers]
    if missing:
        raise LabError(f"{len(missing)} acknowledged increments have no marker. The first is {missing[0]}.")


class Contender:
    """One process of ``python_contender.py``.

    Attributes:
        acknowledged: its increments.
        lock: ``library`` selects the library's own lock.
    """

    def __init__(self, host: Host, example: PythonExample, name: str) -> None:
        self.name = f"python-{name}"
        self.acknowledged: list[Increment] = []
        self.lock = "example"
        self._program = example.start(host, name, program="python_contender.py")
        self._turn = threading.Lock()

    def work(self) -> None:
        """Take the lock, and increment the counter."""
        with self._turn:
            self._program.send_line(self.lock)
            result = self._read_result()
        if "error" in result:
            raise ClientError(result["error"])

    @contextmanager
    def holding(self) -> Iterator[dict[str, Any]]:
        """Hold the lock between the read and the write. After the block, the dictionary has the write's result."""
        with self._turn:
            self._program.send_line(f"{self.lock} pause")
            result = self._read_result()
            if result:
                raise LabError(f"{self.name} did not get the lock: {result}")
            yield result
            self._program.send_line()
            result.update(self._read_result())

    def close(self) -> None:
        """Close the pipes."""
        self._program.close()

    def _read_result(self) -> dict[str, Any]:
        line = self._program.read_line()
        result: dict[str, Any] = json.loads(line) if line else {"error": "the program has exited"}
        if "marker" in result:
            self.acknowledged.append(Increment(result["marker"], result["revision"], result["cluster_id"]))
        return result


class Counter:
    """The contenders, and the checks of their work."""

    def __init__(self, lab: Lab, host: Host, example: PythonExample) -> None:
        self.contenders = [Contender(host, example, f"contender-{number}") for number in (1, 2, 3)]
        self._lab = lab
        self._host = host
        self._discarded: set[Increment] = set()

    def check(self) -> int:
        """Return the counter.

        Raises:
            LabError: an increment is missing.
        """
        acknowledged = self._acknowledged() - self._discarded  # before the read, because the contenders continue
        count, markers = self._read()
        check_counter(count, markers, acknowledged)
        return count

    def freeze_holder(self) -> None:
        """Freeze a process between its read and its write, until the others have incremented the counter.

        Raises:
            LabError: its outdated write has succeeded, or it did not learn that its lock was lost.
        """
        holder, *others = self.contenders

        def increments_of_others() -> int:
            return sum(len(other.acknowledged) for other in others)

        with holder.holding() as result, self._host.frozen(holder.name):
            # Each of the others may still report an increment from before.
            enough = increments_of_others() + len(others) + 2
            self._lab.wait_for(lambda: increments_of_others() >= enough, _WAIT_S, "increments beside a frozen holder")

        self.check()
        if "marker" in result or not result.get("is_lost"):
            raise LabError(f"The frozen holder should have lost its lock, and know it. It reports {result}.")

    def latest_increment(self) -> Increment:
        """Return the acknowledged increment with the highest revision."""
        return max(self._acknowledged(), key=lambda increment: increment.revision)

    @contextmanager
    def across_restore(self, before_snapshot: Increment) -> Iterator[None]:
        """Hold a lock that the snapshot does not have during a restore, and excuse the increments that it discards.

        Those can only be later increments in the replaced cluster. The restored cluster has another ID.

        Raises:
            LabError: the holder could still write, or the restore has discarded no increment.
        """
        with self.contenders[0].holding() as result:
            yield
        if "marker" in result:
            raise LabError(f"A lock from after the snapshot has allowed a write after the restore: {result}")

        later = [
            increment
            for increment in self._acknowledged()
            if increment.cluster_id == before_snapshot.cluster_id and increment.revision > before_snapshot.revision
        ]
        _, markers = self._read()
        discarded = {increment for increment in later if increment.marker not in markers}
        if not discarded:
            raise LabError(f"The restore has discarded none of the {len(later)} increments after {before_snapshot}.")
        self._discarded |= discarded

    def require_failure_with_library_lock(self) -> str:
        """Show that the check can fail, and return its message. This spoils the counter, so it must come last.

        Raises:
            LabError: the check has passed.
        """
        for contender in self.contenders:
            contender.lock = "library"
        for contender in self.contenders:
            contender.work()  # no process is waiting for the example's lock after this

        try:
            self.freeze_holder()
        except LostIncrementError as error:
            return str(error)
        raise LabError("The library's own lock has lost no increment. Must etcd_client.py still refuse it?")

    def _acknowledged(self) -> set[Increment]:
        return {increment for contender in self.contenders for increment in contender.acknowledged.copy()}

    def _read(self) -> tuple[int, set[str]]:
        """Return the counter and the markers, from one revision."""
        response = json.loads(self._lab.etcdctl.run("get", "--prefix", _PREFIX, "--write-out=json"))
        values = {base64.b64decode(entry["key"]).decode(): entry.get("value", "") for entry in response["kvs"]}
        count = int(base64.b64decode(values.pop(f"{_PREFIX}value")))
        return count, set(values)

"""Tracks the instances of one seed. It reads the lab's journal, because faults can make AWS calls fail."""

import threading
from typing import TYPE_CHECKING, Any, Final

from lab.control import ControlError

if TYPE_CHECKING:
    from lab import Lab

_WAIT_S: Final = 1.0
_OUT: Final = ("Terminating:Proceed", "Terminated")


class Roster:
    """Reads the journal in a background thread until :meth:`stop`.

    Args:
        lab: the lab.
        after: number of the last journal entry before this seed.
        scheme: of the client URLs.

    Attributes:
        changed_at: when an instance has last changed its lifecycle state, in monotonic seconds.
    """

    def __init__(self, lab: Lab, after: int, scheme: str) -> None:
        self._scheme = scheme
        self._lab = lab
        self._after = after
        self._states: dict[str, str] = {}
        self._addresses: dict[str, str] = {}
        self._lost: set[str] = set()
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._follow, name="roster", daemon=True)
        self.journal: list[dict[str, Any]] = []
        self.changed_at = 0.0
        self.serves = threading.Event()
        self._thread.start()

    def stop(self) -> None:
        """Stop following."""
        self._ended.set()
        self._thread.join()

    def all(self) -> list[str]:
        """All instances of this seed, terminated ones too, in launch order."""
        return list(self._states)

    def present(self) -> list[str]:
        """The instances that are on and have not been released, in launch order."""
        return [each for each, state in dict(self._states).items() if state not in _OUT and each not in self._lost]

    def in_service(self) -> list[str]:
        """The instances that are in service and have power."""
        return [each for each, state in dict(self._states).items() if state == "InService" and each not in self._lost]

    def state(self, instance_id: str) -> str:
        """An instance's lifecycle state."""
        return self._states[instance_id]

    def url(self, instance_id: str) -> str:
        """An instance's client URL."""
        return f"{self._scheme}://{self._addresses[instance_id]}:2379"

    def lost(self, instance_id: str) -> None:
        """Note that an instance's power was cut."""
        self._lost.add(instance_id)

    def urls(self) -> list[str]:
        """The client URLs of the instances that :meth:`present` returns."""
        return [self.url(each) for each in self.present() if each in self._addresses]

    def _follow(self) -> None:
        while not self._ended.is_set():
            try:
                entries = self._lab.transitions(after=self._after, wait_s=_WAIT_S)
                self._take(entries)
            except ControlError, OSError:
                self._ended.wait(_WAIT_S)

    def _take(self, entries: list[dict[str, Any]]) -> None:
        for entry in entries:
            self._after = entry["seq"]
            self.journal.append(entry)
            if entry["kind"] != "lifecycle" or entry["group"] != self._lab.state.cluster:
                continue
            self._states[entry["instance"]] = entry["to"]
            self.changed_at = entry["at"]
            if entry["to"] == "InService":
                self.serves.set()
        if set(self._states) - set(self._addresses):
            hosts = (each for each in self._lab.hosts() if each["address"] and not each["foreign"])
            self._addresses |= {each["instance_id"]: each["address"] for each in hosts}

"""Clients that write, read and verify while something happens to their cluster.

They choose endpoints as etcd's own Go client does: each try goes to the next voter that is connected. That client tries
a write once and leaves the rest to the program. These repeat it until it is acknowledged, with a pause after as many
tries as are a quorum, as that client does with reads.

- https://github.com/etcd-io/etcd/blob/v3.5.1/client/v3/internal/resolver/resolver.go (round robin)
- https://github.com/etcd-io/etcd/blob/v3.5.1/client/v3/client.go (Sync: started voters; roundRobinQuorumBackoff)
"""

import contextlib
import threading
import time
import uuid
from typing import TYPE_CHECKING, Final, Self

import requests

from lab.control import ControlError
from lab.history import History, Read, Seen, Write, find_problems
from lab.kv import FAILURES, TIMEOUT_S, Header, Kv
from lab.paths import LabError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from lab.client_tls import ClientTls
    from lab.kv import Stored

_RETRY_S: Final = 0.025
_READ_EACH_S: Final = 0.05
_STATUS_EACH_S: Final = 0.5
_STATUS_S: Final = (0.5, 0.5)  # to connect and to be answered; a member that hangs is left out, as by gRPC's keepalive
_PATIENT_S: Final = (20.0, 20.0)  # longer than etcd itself waits for a write
_PATIENT_PAUSE_S: Final = 0.5
_FIRST_S: Final = 30.0  # a certificate may have to be requested first


class Clients:
    """Writers, a reader of what was written last, and a watcher of the members' status. They work inside ``with``.

    Args:
        endpoints: returns the client URLs. It is called again and again, because members come and go.
        tls: for https URLs.
        writers: how many write side by side.
        pause_s: seconds between an acknowledgement and the writer's next write. An election takes longer than the
            default. With less, the etcds of a lab use up the processor.
        timeout_s: how long a writer waits for a connection, and for a response.
    """

    def __init__(
        self,
        endpoints: Callable[[], Sequence[str]],
        tls: ClientTls | None = None,
        *,
        writers: int = 1,
        pause_s: float = 0.2,
        timeout_s: tuple[float, float] = TIMEOUT_S,
    ) -> None:
        self._endpoints = endpoints
        self._tls = tls
        self._pause_s = pause_s
        self._timeout_s = timeout_s
        self.prefix = f"written/{uuid.uuid4().hex[:8]}/"
        self._connected: tuple[str, ...] = ()
        self._turn = 0
        self._stop = threading.Event()
        self._acknowledged = threading.Event()
        self.history = History()
        self._threads = [threading.Thread(target=self._watch, daemon=True)]
        self._threads += [threading.Thread(target=self._write, args=(n,), daemon=True) for n in range(writers)]
        self._threads += [threading.Thread(target=self._read, daemon=True)]

    def __enter__(self) -> Self:
        """Start; return after the first acknowledgement, or when there is none for a while."""
        for thread in self._threads:
            thread.start()
        self._acknowledged.wait(_FIRST_S)
        return self

    def __exit__(self, *_: object) -> None:
        """Stop after the calls that are under way."""
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def kept(self) -> dict[str, Stored]:
        """All keys that were written, read from the cluster now."""
        with Kv(self._tls) as kv:
            return kv.get_prefix(self._endpoints(), self.prefix)

    def problems(self, *, clusters: int = 1) -> list[str]:
        """Read everything back, after the end, and return what is wrong; nothing if all is well.

        Args:
            clusters: how many there were, one after the other.
        """
        return find_problems(self.history, self.kept(), clusters=clusters)

    @contextlib.contextmanager
    def patient_writers(self, urls: Sequence[str]) -> Iterator[Callable[[], bool]]:
        """Inside the ``with`` block, add a writer for each member that keeps its connection and waits for a response.

        The usual writers give up after a second, so they cannot distinguish a slow cluster from one that accepts no
        writes. Meanwhile they write slowly, to spare the processor.

        Yields:
            A function that returns whether each of the new writers has written.
        """
        stop = threading.Event()
        names = {url: f"patient-{uuid.uuid4().hex[:8]}" for url in urls}

        def write_to(url: str) -> None:
            self._write_until(stop, names[url], lambda: url, _PATIENT_S)

        def all_have_written() -> bool:
            writers = {write.key.split("/")[-2] for write in list(self.history.writes)}
            return writers >= set(names.values())

        threads = [threading.Thread(target=write_to, args=(url,), daemon=True) for url in urls]
        usual_pause_s = self._pause_s
        self._pause_s = _PATIENT_PAUSE_S
        for thread in threads:
            thread.start()
        try:
            yield all_have_written
        finally:
            self._pause_s = usual_pause_s
            stop.set()
            for thread in threads:
                thread.join()

    def _write(self, writer: int) -> None:
        self._write_until(self._stop, str(writer), self._next_endpoint, self._timeout_s)

    def _write_until(
        self,
        stop: threading.Event,
        writer: str,
        next_endpoint: Callable[[], str | None],
        timeout_s: tuple[float, float],
    ) -> None:
        number, attempts = 0, 0
        with Kv(self._tls, timeout_s) as kv:
            while not stop.is_set():
                url = next_endpoint()
                if url is None:
                    stop.wait(_RETRY_S)
                    continue
                # No value is part of another one or of a key, so a fault can find it in a database file.
                key, value, began = f"{self.prefix}{writer}/{number:06d}", f"<{writer}:{number}>", time.monotonic()
                attempts += 1
                try:
                    header = kv.put(url, key, value)
                except FAILURES as error:
                    # It is unknown whether the write took effect: the same key is written again, to another member.
                    self.history.failures += 1
                    if isinstance(error, requests.ConnectionError):
                        self._connected = tuple(each for each in self._connected if each != url)
                    if attempts % (len(self._connected) // 2 + 1) == 0:
                        stop.wait(_RETRY_S)
                else:
                    self.history.writes.append(Write(key, value, header, attempts, began, time.monotonic()))
                    self._acknowledged.set()
                    number, attempts = number + 1, 0
                    stop.wait(self._pause_s)

    def _read(self) -> None:
        with Kv(self._tls) as kv:
            while not self._stop.wait(max(_READ_EACH_S, self._pause_s)):
                url = self._next_endpoint()
                if url is None or not self.history.writes:
                    continue
                newest, began = self.history.writes[-1], time.monotonic()
                try:
                    header, found = kv.get(url, newest.key)
                except FAILURES:
                    continue
                self.history.reads.append(Read(newest.key, header, found, began))

    def _watch(self) -> None:
        """Ask every member for its status, so that no write waits for one that cannot answer."""
        with Kv(self._tls) as kv:
            while not self._stop.is_set():
                with contextlib.suppress(LabError, ControlError, OSError):  # the last known endpoints stay
                    self._connected = tuple(url for url in self._endpoints() if self._is_voter(kv, url))
                self._stop.wait(_STATUS_EACH_S)

    def _is_voter(self, kv: Kv, url: str) -> bool:
        at = time.monotonic()
        try:
            status = kv.post(url, "/v3/maintenance/status", {}, _STATUS_S)
            header = Header.of(status)
        except FAILURES:
            return False
        leader, term = int(status.get("leader", 0)), int(status.get("raftTerm", 0))
        self.history.seen.append(Seen(at, url, header.cluster_id, header.member_id, leader, term))
        return not status.get("isLearner")

    def _next_endpoint(self) -> str | None:
        urls = self._connected
        self._turn += 1
        return urls[self._turn % len(urls)] if urls else None

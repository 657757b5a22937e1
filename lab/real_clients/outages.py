"""Lets each client work all the time, and measures for how long it could not."""

import http.client
import itertools
import json
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from lab.real_clients.host import ClientError

SLOW_S: Final = 2.0
"""An operation that takes longer counts as an outage, even if it succeeds."""
_PAUSE_S: Final = 0.5


class Attempt(NamedTuple):
    """One operation of a client. The times are monotonic, and ``error`` is empty if it succeeded."""

    began: float
    ended: float
    error: str


class Outage(NamedTuple):
    """What an event meant for one client. ``note`` says what else happened to it, such as a restart."""

    seconds: float
    note: str | None = None

    def __str__(self) -> str:
        duration = f"{self.seconds:.0f} s"
        return f"{self.note}, {duration}" if self.note else duration


def outage_s(attempts: Sequence[Attempt], since: float) -> float:
    """Return the total time after ``since`` from each failed or slow attempt to the start of the next attempt."""
    ends = [each.began for each in attempts[1:]] + [each.ended for each in attempts[-1:]]
    return sum(
        max(0.0, end - max(attempt.began, since))
        for attempt, end in zip(attempts, ends, strict=True)
        if attempt.error or attempt.ended - attempt.began > SLOW_S
    )


def working_s(attempts: Sequence[Attempt], since: float) -> float:
    """Return for how long the latest attempts have all succeeded. Only those that began after ``since`` count."""
    good = list(itertools.takewhile(lambda each: not each.error and each.began >= since, reversed(attempts)))
    return good[0].ended - good[-1].began if good else 0.0


def table(outages: Mapping[str, Mapping[str, Outage]]) -> str:
    """Format outages by event and client as a Markdown table with a row for each client."""
    clients = dict.fromkeys(client for by_client in outages.values() for client in by_client)
    rows = [["client", *outages]]
    rows += [[client, *(str(by_client[client]) for by_client in outages.values())] for client in clients]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, ["-" * widths[0], *(":".rjust(width, "-") for width in widths[1:])])
    aligned = ([name.ljust(widths[0]), *map(str.rjust, cells, widths[1:], strict=True)] for name, *cells in rows)
    return "\n".join(f"| {' | '.join(row)} |" for row in aligned)


class Monitor:
    """Repeats a client's operation in a thread.

    Args:
        log: gets a line whenever the result changes.
    """

    def __init__(self, name: str, work: Callable[[], None], log: Path) -> None:
        self._name = name
        self._work = work
        self._log = log
        self._attempts: list[Attempt] = []
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._repeat, name=name, daemon=True)
        self._thread.start()

    @property
    def attempts(self) -> list[Attempt]:
        """All finished attempts, oldest first."""
        return self._attempts.copy()

    def stop(self) -> None:
        """Start no further attempt, and wait for the present one."""
        self._stopped.set()
        self._thread.join()

    def _repeat(self) -> None:
        while not self._stopped.is_set():
            began, problem = time.monotonic(), ""
            try:
                self._work()
            # A Patroni that is killed in the middle of a response leaves incomplete JSON.
            except (ClientError, OSError, http.client.HTTPException, json.JSONDecodeError) as error:
                problem = str(error) or type(error).__name__
            if not self._attempts or self._attempts[-1].error != problem:
                with self._log.open("a", encoding="utf-8") as log:
                    print(time.strftime("%H:%M:%S"), f"{self._name}: {problem or 'works'}", file=log)
            self._attempts.append(Attempt(began, time.monotonic(), problem))
            self._stopped.wait(_PAUSE_S)

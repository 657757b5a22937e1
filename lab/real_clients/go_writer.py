"""A Go client that writes 50 times a second, and retries as "Write your own client" in docs/client-recipes.md says."""

import json
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Final, NamedTuple

from lab.paths import LabError
from lab.real_clients.applications import go_client
from lab.real_clients.credentials import Credentials
from lab.real_clients.host import ClientError, Host
from lab.real_clients.install import Programs

_MODE: Final = "retry"


class WriteReport(NamedTuple):
    """What happened to the client's writes.

    Attributes:
        errors: the last error of each write that has failed.
        undocumented_errors: the errors after which the manual does not say to retry.
    """

    writes: int
    retried: int
    errors: Sequence[str] = ()
    undocumented_errors: Sequence[str] = ()

    def __str__(self) -> str:
        counts = f"{len(self.errors)} of {self.writes} writes failed, and {self.retried} were retried."
        return "\n  ".join([counts, *sorted(set(self.errors))])


class GoWriter:
    """Runs the client, and keeps a report of each run."""

    def __init__(self, host: Host, programs: Programs, credentials: Credentials) -> None:
        self._host = host
        self._programs = programs
        self._credentials = credentials
        self.reports: list[WriteReport] = []

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Write during the block. A write that uses up its attempts is only reported, as a busy machine can cause that.

        Raises:
            LabError: a write has failed with an error that the manual does not name.
        """
        with closing(go_client(self._host, self._programs, self._credentials, _MODE)) as program:
            program.require_success()
            yield
            program.send_line()
            output = program.read_line()
        self._host.kill(f"go-{_MODE}")
        if not output:
            raise ClientError(f"The Go client with retries has exited without a report (logs: {self._host.folder})")

        report = WriteReport(**json.loads(output))
        if report.undocumented_errors:
            raise LabError(f"The manual does not say to retry after {sorted(set(report.undocumented_errors))}")
        self.reports.append(report)

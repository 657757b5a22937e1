"""The certificate of the lab's own client, issued by the command that users run (docs/tls.md)."""

import os
import subprocess
import sys
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from lab.loopback_only import sealed
from lab.paths import LabError
from lab.setup import agent_bundle

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

ROLE: Final = "lab-client"
"""The role of the lab's client: ``etcd:client_roles`` names it."""
CLIENT: Final = {"role": ROLE, "user": "lab", "admin": True, "password": True}
"""With ``etcd:auth`` it is declared like this instead."""
_FIRST_PAUSE_S: Final = 1.0
_MAX_PAUSE_S: Final = 8.0
_TIMEOUT_S: Final = 120.0
_LOCK: Final = threading.Lock()


@dataclass(frozen=True)
class ClientFiles:
    """Where a client's files are, PEM."""

    ca: Path
    certificate: Path
    key: Path

    @classmethod
    def below(cls, folder: Path) -> ClientFiles:
        """The files of a folder."""
        return cls(folder / "ca.crt", folder / "client.crt", folder / "client.key")


class ClientTls:
    """The files of the lab's own client. With your own CA they have to be put there beforehand.

    Args:
        signer: name of the function that issues certificates.
        environment: makes the variables of a program with the client's role.
        folder: has the files.
        password: reads the password of the etcd user ``lab``; empty if the stack has none.
    """

    def __init__(
        self, signer: str, environment: Callable[[], Mapping[str, str]], folder: Path, password: Callable[[], str] = str
    ) -> None:
        self.password = password
        self._signer = signer
        self._environment = environment
        self._folder = folder
        self.files = ClientFiles.below(folder)
        self._next_request_at = 0.0
        self._pause_s = _FIRST_PAUSE_S
        self._last_error = "the last request was a moment ago"

    def ready(self) -> ClientFiles:
        """The files; they are requested if they do not exist.

        Raises:
            LabError: the signer gave no certificate; the message says why.
        """
        if not self.files.certificate.exists():
            with _LOCK:
                if not self.files.certificate.exists():  # another thread may have requested them meanwhile
                    self._request_unless_paused()
        return self.files

    def forget(self) -> None:
        """Forget the certificate, because the stack was deleted together with its CA."""
        self.files.certificate.unlink(missing_ok=True)

    def renew(self) -> None:
        """Get a new certificate, and the current CAs.

        Raises:
            LabError: the signer gave none; the message says why.
        """
        with _LOCK:
            self._request()

    def renew_after_rejection(self) -> None:
        """Like :meth:`renew`, for clients that call this after each failed handshake. It skips most of these calls."""
        with _LOCK, suppress(LabError):
            self._request_unless_paused()

    def _request_unless_paused(self) -> None:
        """Request a certificate, with pauses that double while the requests fail. Each request starts a process."""
        if time.monotonic() < self._next_request_at:
            raise LabError(f"no certificate for the lab's client: {self._last_error}")
        try:
            self._request()
            self._pause_s = _FIRST_PAUSE_S
        except LabError:
            self._pause_s = min(2 * self._pause_s, _MAX_PAUSE_S)
            raise
        finally:
            self._next_request_at = time.monotonic() + self._pause_s

    def _request(self) -> None:
        command: list[str | Path] = [sys.executable, agent_bundle(), "certificate", "--signer", self._signer]
        done = subprocess.run(
            [*command, "--directory", self._folder],
            env=sealed({"PATH": os.environ.get("PATH", os.defpath), **self._environment()}),
            capture_output=True,
            text=True,
            timeout=_TIMEOUT_S,
            check=False,
        )
        if done.returncode:
            self._last_error = done.stderr.strip()[-1000:]
            raise LabError(f"no certificate for the lab's client: {self._last_error}")

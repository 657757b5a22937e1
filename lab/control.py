"""Client of the lab's control API: what happened, which instances there are, and faults on demand."""

import contextlib
import json
import urllib.error
import urllib.request
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from lab.local_aws.habits.model import Strike

_ANSWER_S = 60.0


class ControlError(Exception):
    """The local AWS does not answer, or refuses a request."""


class Control:
    """Client of ``lab/local_aws/control.py``.

    Args:
        url: for example ``http://127.0.0.1:4567``.
    """

    def __init__(self, url: str) -> None:
        self._url = url
        # Never through a proxy of the environment: it is this machine.
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def transitions(self, *, after: int = 0, wait_s: float = 0.0) -> list[dict[str, Any]]:
        """What happened after that ``seq``; waits for the first of it, ``wait_s`` at most."""
        found: list[dict[str, Any]] = self._call(f"/transitions?after={after}&wait_s={wait_s}", None, wait_s)
        return found

    def instances(self, *, after: int = 0, wait_s: float = 0.0) -> dict[str, Any]:
        """All instances with their version, once it is above ``after``."""
        found: dict[str, Any] = self._call(f"/instances?after={after}&wait_s={wait_s}", None, wait_s)
        return found

    def orders(self, *, after: int, wait_s: float) -> list[dict[str, Any]]:
        """The orders to the hosts' process after that ``seq``; waits for the first of it, ``wait_s`` at most."""
        found: list[dict[str, Any]] = self._call(f"/orders?after={after}&wait_s={wait_s}", None, wait_s)
        return found

    def calls(self) -> dict[str, int]:
        """How often each action of AWS was called, by IAM's name of it."""
        found: dict[str, int] = self._call("/calls", None)
        return found

    def strikes(self) -> list[Strike]:
        """What AWS's bad habits have done, oldest first."""
        strikes: list[Strike] = self._call("/habits", None)
        return strikes

    def permissions(self) -> list[dict[str, Any]]:
        """Each ``role``, ``action`` and ``resource`` of a call that was checked, and whether it was ``allowed``."""
        found: list[dict[str, Any]] = self._call("/permissions", None)
        return found

    def tell(self, path: str, **body: object) -> dict[str, Any]:
        """Send a request, for example ``tell("/pace", launch_s=1.0)``, and return the answer.

        Raises:
            ControlError: it refuses; the message says why.
        """
        answer: dict[str, Any] = self._call(path, body)
        return answer

    def note(self, record: dict[str, Any]) -> None:
        """Add to the journal; does nothing if the local AWS has ended."""
        with contextlib.suppress(ControlError):
            self._call("/transitions", record)

    def _call(self, path: str, body: dict[str, Any] | None, wait_s: float = 0.0) -> Any:  # noqa: ANN401  # JSON
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self._url + path, data)  # noqa: S310  # an http URL of the lab's own
        try:
            with self._opener.open(request, timeout=wait_s + _ANSWER_S) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            with error:
                raise ControlError(f"{path}: {error.read().decode(errors='replace')}") from error
        except OSError as error:
            raise ControlError(f"the local AWS at {self._url} does not answer: {error}") from error

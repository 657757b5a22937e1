"""A small client of etcd's JSON gateway."""

import base64
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Self

import requests

from lab.client_tls import CLIENT
from lab.paths import LabError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from lab.client_tls import ClientTls

TIMEOUT_S: Final = (1.0, 1.0)  # to connect (TLS too), to be answered
_NEEDS_LOGIN: Final = re.compile("user name is empty|invalid auth token|revision of auth store is old")
# Either side may reject the other's certificate. A closed connection and a port without TLS raise SSLError too.
_CERTIFICATE_ERROR: Final = re.compile("CERTIFICATE|UNKNOWN_CA|DECRYPT_ERROR")
_LONG_S: Final = (10.0, 60.0)
# The errors of a failed call, or of an unreadable answer. The call may have taken effect all the same.
FAILURES: Final = (requests.RequestException, KeyError, ValueError, LabError)


@dataclass(frozen=True)
class Header:
    """The header of an answer."""

    cluster_id: int
    member_id: int
    revision: int
    raft_term: int

    @classmethod
    def of(cls, answer: dict[str, Any]) -> Header:
        """Read the header of an answer, in which the gateway leaves out what is 0."""
        header = answer["header"]
        return cls(*(int(header.get(name, 0)) for name in ("cluster_id", "member_id", "revision", "raft_term")))


@dataclass(frozen=True)
class Stored:
    """A key as it is kept. ``version`` is the number of its writes."""

    value: str
    create_revision: int
    mod_revision: int
    version: int


class Kv:
    """A client with connections of its own; for one thread.

    Args:
        tls: for https: its certificate and the CAs that it trusts. Both are renewed after a certificate error.
        timeout_s: to connect, and to be answered. The default is that of clients which soon try another member.
    """

    def __init__(self, tls: ClientTls | None = None, timeout_s: tuple[float, float] = TIMEOUT_S) -> None:
        self._timeout_s = timeout_s
        self._session = requests.Session()
        self._session.trust_env = False
        self._tls = tls
        # By URL. A member of a restored cluster never responds to a request with a token of the earlier cluster.
        self._tokens: dict[str, str] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._session.close()

    def post(
        self, url: str, path: str, body: dict[str, Any], timeout_s: tuple[float, float] | None = None
    ) -> dict[str, Any]:
        """Call one method of one member.

        Raises:
            requests.RequestException: it did not answer, or with an error.
            ValueError: its answer is not JSON.
            LabError: it wants https, and no certificate was to be had.
        """
        answer = self._send(url, path, body, timeout_s)
        if not answer.ok and _NEEDS_LOGIN.search(answer.text) and self._tls and (password := self._tls.password()):
            self._tokens.pop(url, None)
            login = self._send(url, "/v3/auth/authenticate", {"name": CLIENT["user"], "password": password}, _LONG_S)
            login.raise_for_status()
            self._tokens[url] = login.json()["token"]
            answer = self._send(url, path, body, timeout_s)
        answer.raise_for_status()
        read: dict[str, Any] = answer.json()
        return read

    def _send(
        self, url: str, path: str, body: dict[str, Any], timeout_s: tuple[float, float] | None
    ) -> requests.Response:
        if self._tls is not None and url.startswith("https:"):
            files = self._tls.ready()
            # The files are read at each new connection, so that renewed ones are used.
            self._session.verify, self._session.cert = str(files.ca), (str(files.certificate), str(files.key))
        headers = {"Authorization": self._tokens[url]} if url in self._tokens else {}
        try:
            return self._session.post(f"{url}{path}", json=body, headers=headers, timeout=timeout_s or self._timeout_s)
        except requests.exceptions.SSLError as error:
            if self._tls is not None and _CERTIFICATE_ERROR.search(str(error)):
                self._tls.renew_after_rejection()
            raise

    def put(self, url: str, key: str, value: str) -> Header:
        """Write a key."""
        return Header.of(self.post(url, "/v3/kv/put", {"key": _encode(key), "value": _encode(value)}))

    def get(self, url: str, key: str) -> tuple[Header, Stored | None]:
        """Read a key, linearizable."""
        answer = self.post(url, "/v3/kv/range", {"key": _encode(key)})
        return Header.of(answer), _kept(answer).get(key)

    def get_prefix(self, urls: Iterable[str], prefix: str) -> dict[str, Stored]:
        """Read all keys with a prefix, linearizable, from the first member that answers.

        Raises:
            RuntimeError: none did.
        """
        body = {"key": _encode(prefix), "range_end": _encode(prefix[:-1] + chr(ord(prefix[-1]) + 1))}
        error: Exception | None = None
        for url in urls:
            try:
                return _kept(self.post(url, "/v3/kv/range", body, _LONG_S))
            except FAILURES as failed:
                error = failed
        raise RuntimeError("no member answered the last read") from error


def _kept(answer: dict[str, Any]) -> dict[str, Stored]:
    return {
        _decode(kv["key"]): Stored(
            _decode(kv.get("value", "")), int(kv["create_revision"]), int(kv["mod_revision"]), int(kv["version"])
        )
        for kv in answer.get("kvs", [])
    }


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _decode(text: str) -> str:
    return base64.b64decode(text).decode()

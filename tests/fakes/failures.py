"""Injects failures into the fakes."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from etcd_aws_cluster.core.errors import AwsError


@dataclass
class Failures:
    """Fails calls by name, once for each ``fail_next``. A call can fail before or after it takes effect.

    Attributes:
        calls: How often each call was made.
    """

    calls: Counter[str] = field(default_factory=Counter)
    _pending: dict[str, list[bool]] = field(default_factory=dict)

    def fail_next(self, call: str, *, after_applying: bool = False) -> None:
        """Fail the next call. With ``after_applying`` the call takes effect, and only the response is lost."""
        self._pending.setdefault(call, []).append(after_applying)

    @contextmanager
    def during(self, call: str) -> Iterator[None]:
        """Count a call, and fail it if a test asked for that."""
        self.calls[call] += 1
        pending = self._pending.get(call)
        after_applying = pending.pop(0) if pending else None
        if after_applying is False:
            raise AwsError(f"{call} failed on order, without effect")
        yield
        if after_applying is True:
            raise AwsError(f"{call} failed on order, its answer lost")

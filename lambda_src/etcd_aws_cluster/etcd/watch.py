"""Reads a member's history with a watch."""

import itertools
import json
from collections.abc import Generator, Iterator, Mapping
from contextlib import closing
from typing import TYPE_CHECKING, Any

from ..core.errors import EtcdError
from .streams import lines
from .watch_messages import create_request, responses

if TYPE_CHECKING:
    from .client import EtcdClient

_MAX_MESSAGE_BYTES = 160 * 1024**2
"""A gRPC message takes twice its size in memory. Above this limit, it is requested again in fragments."""


def watch(etcd: EtcdClient, endpoint: str, request: Mapping[str, object]) -> Generator[Mapping[str, Any]]:
    """Yield the responses of a watch. The caller must close the generator: etcd keeps even a canceled watch open.

    Args:
        request: The ``key``, ``range_end`` and ``start_revision``. Add ``"fragment": False`` only if the revisions are
            known to be small: it lets the member send up to 1,000 of them in one gRPC message. With or without it,
            a large response may be yielded in several fragments.
    """
    allows_large_messages = not request.get("fragment", True)
    if allows_large_messages:
        yield from _watch_over_grpc(etcd, endpoint, request)
        # This point is reached only if gRPC has delivered no event. Fall back to the JSON gateway.

    with etcd.stream(endpoint, "/watch", {"create_request": {**request, "fragment": True}}) as chunks:
        for line in lines(chunks):
            try:
                response = json.loads(line)["result"]
            except ValueError, KeyError, TypeError, RecursionError:
                raise EtcdError(f"{endpoint}: the watch ended: {line[:120]!r}") from None
            yield response
    raise EtcdError(f"{endpoint}: the watch ended early")


def _watch_over_grpc(etcd: EtcdClient, endpoint: str, request: Mapping[str, object]) -> Iterator[Mapping[str, Any]]:
    """Yield the responses of a watch over gRPC, which needs far less of the member's memory than converting to JSON.

    If the watch fails or ends before its first event, this returns, so that the caller can use the JSON gateway
    instead. After an event it raises, because the gateway would deliver the same events again.
    """
    has_events = False
    call = etcd.grpc_stream(endpoint, "Watch/Watch", create_request(request), max_message_bytes=_MAX_MESSAGE_BYTES)
    try:
        with closing(call) as messages:
            for response in itertools.chain.from_iterable(map(responses, messages)):
                has_events = has_events or bool(response["events"])
                yield response
    except EtcdError:
        if has_events:
            raise
    if has_events:
        raise EtcdError(f"{endpoint}: the watch ended early")

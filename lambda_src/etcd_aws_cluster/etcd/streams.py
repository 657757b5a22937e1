"""Reads the responses that etcd's JSON gateway streams: one JSON object per line."""

import binascii
import json
from collections.abc import Iterable, Iterator

from ..core.errors import EtcdError, SnapshotError

MAX_LINE_BYTES = 128 * 1024**2
"""etcd's lines are about as long as its largest request: 1.5 MiB by default."""


def lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Split a stream into lines, and yield the non-empty ones. Each byte is scanned once, however long its line is."""
    pending = bytearray()
    for chunk in chunks:
        *line_ends, rest = chunk.split(b"\n")
        for line_end in line_ends:
            if pending or line_end:
                yield bytes(pending) + line_end
            pending.clear()
        pending += rest
        if len(pending) > MAX_LINE_BYTES:
            raise EtcdError(f"the response is not from etcd: a line has more than {MAX_LINE_BYTES} bytes")
    if pending:
        yield bytes(pending)


def blobs_of_gateway(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the parts of a snapshot from the JSON gateway's response."""
    for line in lines(chunks):
        try:
            yield binascii.a2b_base64(json.loads(line)["result"]["blob"])
        except (ValueError, KeyError, TypeError, RecursionError) as error:
            excerpt = line[:200].decode(errors="replace")
            raise SnapshotError(f"etcd aborted the snapshot with the response {excerpt!r}") from error

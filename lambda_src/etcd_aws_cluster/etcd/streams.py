"""Reads the answers that etcd's JSON gateway streams: one JSON object in each line."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ..core.errors import EtcdError

MAX_LINE_BYTES = 128 * 1024**2
"""etcd's lines are about as long as its largest request: 1.5 MiB by default."""


def lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the lines that are not empty. Each byte is searched once, however long its line is."""
    line = bytearray()
    for chunk in chunks:
        *ends, rest = chunk.split(b"\n")
        for end in ends:
            if line or end:
                yield bytes(line) + end
            line.clear()
        line += rest
        if len(line) > MAX_LINE_BYTES:
            raise EtcdError(f"an answer that is not etcd's: a line has more than {MAX_LINE_BYTES} bytes")
    if line:
        yield bytes(line)

"""Seeded damage of snapshots and segments: it is reported as damage, and reading it takes bounded work and memory."""

import gzip
import hashlib
import io
import json
import os
import random
import tempfile
import tracemalloc
from base64 import b64encode
from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.core.errors import SnapshotError
from etcd_aws_cluster.snapshot import bolt
from etcd_aws_cluster.snapshot.mvcc import Database, entries

PAGE_BYTES, LAST = 512, 120
SEGMENT = Segment("c1", 0, 1, LAST)
EVENTS = [
    {
        "kv": {"key": b64encode(b"key%d" % (n % 50)).decode(), "value": b64encode(b"v" * n * (n % 7)).decode()}
        | {"create_revision": "2", "mod_revision": str(n), "version": "1", "lease": str(n % 2)},
        **({"type": "DELETE"} if n % 11 == 0 else {}),
    }
    for n in range(2, LAST + 1)
]
LINES = [{"events": EVENTS[:60]}, {"events": EVENTS[60:]}, {"leases": {"1": 60}}]


@pytest.fixture(scope="module")
def pages():
    """A snapshot without its checksum."""
    buckets = {b"key": entries(EVENTS, 1, LAST), b"meta": [(b"storageVersion", b"3.6.0")], b"lease": (), b"alarm": ()}
    buckets |= {b"auth": [(b"authEnabled", b"\1")], b"authUsers": [(b"root", b"\n\4root\x1a\4root")]}
    with tempfile.TemporaryFile() as file:
        bolt.write(file, buckets, PAGE_BYTES)
        file.seek(0)
        return file.read()[:-32]


def use(pages):
    """Do with a snapshot all that the functions do. etcd adds the checksum to a file that is damaged already."""
    left, pread = 50 * len(pages), os.pread

    def limited_read(descriptor, size, place):
        nonlocal left
        left -= size
        assert left > 0, "the reader is in a loop"
        return pread(descriptor, size, place)

    with tempfile.TemporaryFile() as file, tempfile.TemporaryFile() as assembled, patch("os.pread", limited_read):
        file.write(pages + hashlib.sha256(pages).digest())
        database = Database(file)
        found = database.read_all().keys, database.users(), database.storage_version
        database.state()
        database.write(assembled, list, {}, database.revision)
    return found


def damage(content, dice):
    """Return bytes with the kind of damage that disks and transfers cause. Page headers get much of it."""
    content = bytearray(content)
    for _ in range(dice.choice((1, 1, 3, 20))):
        place = dice.randrange(len(content))
        place = dice.choice((place, min(place - place % PAGE_BYTES + dice.randrange(48), len(content) - 1)))
        other = dice.randrange(0, len(content), PAGE_BYTES)
        match dice.randrange(5):
            case 0:
                content[place] ^= 1 << dice.randrange(8)
            case 1:
                content[place : place + 4] = b"\xff" * 4
            case 2:
                content[place] = dice.randrange(len(content) // PAGE_BYTES + 1) % 256  # the number of another page
            case 3:
                start = place - place % PAGE_BYTES
                content[start : start + PAGE_BYTES] = dice.choice((bytes(PAGE_BYTES), content[other:][:PAGE_BYTES]))
            case _:
                del content[place + 1 :]
    return bytes(content)


def test_intact_files_can_be_read(pages):
    assert use(pages) == (46, {"root": True}, "3.6.0")
    assert len(read_segment(gzip.compress(as_text(LINES)))) == len(EVENTS)


@pytest.mark.parametrize("seed", range(5))
def test_a_corrupt_snapshot_raises_only_snapshot_errors(pages, seed):
    dice, refused = random.Random(seed), 0  # noqa: S311 - no secret
    tracemalloc.start()
    try:
        for _ in range(60):
            try:
                use(damage(pages, dice))
            except SnapshotError:
                refused += 1
        assert tracemalloc.get_traced_memory()[1] < 20 * 10**6
    finally:
        tracemalloc.stop()
    assert refused > 20


def test_a_page_that_is_its_own_child_is_reported_as_corruption(pages):
    branch = next(start for start in range(2 * PAGE_BYTES, len(pages), PAGE_BYTES) if pages[start + 8 :][:2] == b"\1\0")
    looping = bytearray(pages)
    looping[branch + 24 : branch + 32] = (branch // PAGE_BYTES).to_bytes(8, "little")
    with pytest.raises(SnapshotError, match="damaged"):
        use(bytes(looping))


def test_an_assembled_snapshot_is_read_back_and_compared(pages, monkeypatch):
    write = bolt.write

    def lose_a_key(file, buckets, page_bytes):
        write(file, {**buckets, b"key": list(buckets[b"key"])[1:]}, page_bytes)

    monkeypatch.setattr(bolt, "write", lose_a_key)
    with pytest.raises(SnapshotError, match="does not have the keys of that revision"):
        use(pages)


# Segments


def as_text(lines):
    return "".join(json.dumps(line) + "\n" for line in lines).encode()


def read_segment(content):
    s3 = SimpleNamespace(get_object=lambda **_request: {"Body": io.BytesIO(content)})
    return list(entries(ChangeBucket(s3, "bucket").events([SEGMENT], {}), 1, LAST))


@pytest.mark.parametrize("seed", range(3))
def test_a_segment_with_corrupt_bytes_is_refused_or_reads_unchanged(seed):
    dice, content = random.Random(seed), gzip.compress(as_text(LINES), mtime=0)  # noqa: S311 - no secret
    whole = read_segment(content)
    for _ in range(100):
        with suppress(SnapshotError):
            assert read_segment(damage(content, dice)) == whole


def with_other_value(value, dice):
    """Return JSON in which one value is missing or has another type."""
    if not isinstance(value, list | dict) or dice.random() < 0.1:
        return dice.choice((None, [], {}, "", "-", "é", "9" * 30, -1, 1e400, [[]], True))
    copy = value.copy()
    place = dice.choice(list(copy) if isinstance(copy, dict) else range(len(copy)))
    if dice.random() < 0.1:
        del copy[place]
    else:
        copy[place] = with_other_value(copy[place], dice)
    return copy


@pytest.mark.parametrize("seed", range(3))
def test_a_segment_with_unexpected_json_raises_only_snapshot_errors(seed):
    dice, refused = random.Random(seed), 0  # noqa: S311 - no secret
    for _ in range(150):
        lines = LINES.copy()
        place = dice.randrange(len(lines))
        lines[place] = with_other_value(lines[place], dice)
        try:
            read_segment(gzip.compress(as_text(lines), 1))
        except SnapshotError:
            refused += 1
    assert refused > 50


def test_a_segment_with_an_endless_line_is_refused_before_it_fills_the_memory():
    gigabytes = gzip.compress(b" " * 10**7) * 1000
    tracemalloc.start()
    try:
        with pytest.raises(SnapshotError, match="damaged"):
            read_segment(gigabytes)
        assert tracemalloc.get_traced_memory()[1] < 300 * 10**6
    finally:
        tracemalloc.stop()

"""Seeded damage of snapshots: it is reported as damage, and reading it takes bounded work."""

import gzip
import hashlib
import os
import random
import tempfile
import tracemalloc
from unittest.mock import patch

import pytest

from etcd_aws_cluster.core.errors import SnapshotError
from etcd_aws_cluster.snapshot import bolt
from etcd_aws_cluster.snapshot.mvcc import Database, entries
from tests.support.damaged_files import EVENTS, LAST_REVISION, LINES, PAGE_BYTES, damage, json_lines, read_segment


@pytest.fixture(scope="module")
def pages():
    """A snapshot without its checksum."""
    buckets = {
        b"key": entries(EVENTS, 1, LAST_REVISION),
        b"meta": [(b"storageVersion", b"3.6.0")],
        b"lease": (),
        b"alarm": (),
    }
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


def test_intact_files_can_be_read(pages):
    assert use(pages) == (46, {"root": True}, "3.6.0")
    assert len(read_segment(gzip.compress(json_lines(LINES)))) == len(EVENTS)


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

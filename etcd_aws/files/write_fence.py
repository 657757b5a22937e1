"""Removes the write fence from a snapshot file, so that plain etcd accepts writes after restoring it.

The fence is a CORRUPT alarm, and etcd keeps its alarms in the database. Only the page that lists them and the file's
checksum change. The format: https://github.com/etcd-io/bbolt/tree/v1.4.3/internal/common
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterator
from mmap import mmap
from typing import IO, NamedTuple

from etcd_aws_cluster.api.snapshots import WRITE_FENCE_PREFIX
from etcd_aws_cluster.snapshot.bolt_meta import (
    BRANCH_ELEMENT,
    BRANCH_PAGE,
    BUCKET_HEADER,
    LEAF_ELEMENT,
    LEAF_PAGE,
    META_BYTES,
    PAGE_HEADER,
    read_meta,
)

_DIGEST_BYTES = 32
# An alarm is stored as a key, which is an etcdserverpb.AlarmMember: the member's ID, and then the kind of alarm.
_MEMBER_ID_FIELD = b"\x08"
_CORRUPT_FIELD = b"\x10\x02"


class UnreadableDatabaseError(Exception):
    """The pages that lead to the alarms are damaged."""


class _Element(NamedTuple):
    """A key-value pair in a leaf page. ``key_at`` is the key's offset in the file, and the value follows the key."""

    flags: int
    key_at: int
    key: bytes
    value_bytes: int


def remove_write_fence(file: IO[bytes]) -> None:
    """Remove the write fence from a snapshot file, if it has one, and update its checksum. Other alarms stay.

    Raises:
        UnreadableDatabaseError: The snapshot's alarms cannot be read.
    """
    with mmap(file.fileno(), 0) as data:
        try:
            leaves = {offset: _elements(data, offset) for offset in _alarm_leaves(data)}
        except (struct.error, OverflowError, RecursionError) as error:
            raise UnreadableDatabaseError from error

        is_changed = False
        for offset, alarms in leaves.items():
            kept = [alarm for alarm in alarms if not _is_write_fence(alarm.key)]
            if kept != alarms:
                _set_elements(data, offset, kept)
                is_changed = True

        if is_changed:
            with memoryview(data) as view:
                digest = hashlib.sha256(view[:-_DIGEST_BYTES]).digest()
            data[-_DIGEST_BYTES:] = digest
            data.flush()


def _alarm_leaves(data: mmap) -> Iterator[int]:
    """Yield the offset of each leaf page of the bbolt bucket ``alarm``, in which etcd stores its alarms."""
    meta = read_meta(data[:META_BYTES])
    if meta is None:
        raise UnreadableDatabaseError

    for leaf in _leaves(data, meta.root * meta.page_bytes, meta.page_bytes):
        for bucket in _elements(data, leaf):
            if bucket.key == b"alarm":
                header_at = bucket.key_at + len(bucket.key)  # the value, which follows the key, is the bucket's header
                root, _ = BUCKET_HEADER.unpack_from(data, header_at)
                # A small bucket has no root page: bbolt stores its page inline, after the header.
                page_at = root * meta.page_bytes if root else header_at + BUCKET_HEADER.size
                yield from _leaves(data, page_at, meta.page_bytes)


def _leaves(data: mmap, page_at: int, page_bytes: int) -> Iterator[int]:
    """Yield the offset of each leaf page of the tree that begins with this page."""
    _, kind, count, _ = PAGE_HEADER.unpack_from(data, page_at)
    if kind == LEAF_PAGE:
        yield page_at
    elif kind == BRANCH_PAGE:
        for index in range(count):
            _, _, child = BRANCH_ELEMENT.unpack_from(data, page_at + PAGE_HEADER.size + index * BRANCH_ELEMENT.size)
            yield from _leaves(data, child * page_bytes, page_bytes)
    else:
        raise UnreadableDatabaseError


def _elements(data: mmap, leaf_at: int) -> list[_Element]:
    """Return the elements of a leaf page. Each one stores the distance from itself to its key."""
    _, _, count, _ = PAGE_HEADER.unpack_from(data, leaf_at)
    elements = []
    for index in range(count):
        element_at = leaf_at + PAGE_HEADER.size + index * LEAF_ELEMENT.size
        flags, distance, key_bytes, value_bytes = LEAF_ELEMENT.unpack_from(data, element_at)
        key_at = element_at + distance
        elements.append(_Element(flags, key_at, data[key_at : key_at + key_bytes], value_bytes))
    return elements


def _set_elements(data: mmap, leaf_at: int, elements: list[_Element]) -> None:
    """Rewrite a leaf page so that it lists only these elements. Their keys and values stay where they are."""
    page_number, kind, _old_count, overflow = PAGE_HEADER.unpack_from(data, leaf_at)
    PAGE_HEADER.pack_into(data, leaf_at, page_number, kind, len(elements), overflow)
    for index, element in enumerate(elements):
        element_at = leaf_at + PAGE_HEADER.size + index * LEAF_ELEMENT.size
        distance = element.key_at - element_at  # bbolt stores a key's offset relative to its element
        LEAF_ELEMENT.pack_into(data, element_at, element.flags, distance, len(element.key), element.value_bytes)


def _is_write_fence(alarm: bytes) -> bool:
    """Whether an alarm is a CORRUPT alarm whose member ID has the prefix that is reserved for write fences."""
    if not alarm.startswith(_MEMBER_ID_FIELD) or not alarm.endswith(_CORRUPT_FIELD):
        return False
    varint = alarm.removeprefix(_MEMBER_ID_FIELD).removesuffix(_CORRUPT_FIELD)
    # A protobuf varint has seven bits in each byte, with the lowest bits first.
    member_id = sum((byte & 0x7F) << (7 * index) for index, byte in enumerate(varint))
    return member_id >> 32 == WRITE_FENCE_PREFIX

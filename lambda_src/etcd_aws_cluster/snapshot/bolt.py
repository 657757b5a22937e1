"""Reads and writes snapshot files. Such a file is a bbolt database, followed by its SHA-256.

The database has named buckets, and each bucket is a B+tree of sorted pairs. This module reads a file, writes a
new one, or removes a few keys in place. docs/contributing/decisions/0028-changes.md explains why etcd is not used
for this. The format: https://github.com/etcd-io/bbolt/tree/v1.4.3/internal/common
"""

import hashlib
import math
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import IO, NamedTuple

from ..core.errors import SnapshotError
from .bolt_meta import (
    BRANCH_ELEMENT,
    BRANCH_PAGE,
    BUCKET_HEADER,
    LEAF_ELEMENT,
    LEAF_PAGE,
    MAGIC,
    META_BYTES,
    PAGE_HEADER,
    VERSION,
    Meta,
    read_meta,
)
from .checksum import DIGEST_BYTES

Pair = tuple[bytes, bytes]
"""A key of a bucket, and its value."""
_Child = tuple[bytes, int]
"""How a branch refers to a page: by the page's first key and its number."""

_ELEMENT_BYTES = 16
_FREE_LIST = 0x10
_IS_BUCKET = 0x01
_FREE_LIST_PAGE = 2  # after the two meta pages
_MIN_ELEMENTS = 4
"""A page gets at least this many elements, so that large values share overflow pages, as in bbolt's own files."""
_MAX_LEVELS = 40
_MAX_PAGE_BYTES = 256 * 1024**2
"""A page with its overflow holds a few values. etcd recommends at most 10 MiB for one."""


class DamagedError(SnapshotError):
    """The file's checksum is right, but the database in it is not."""

    def __init__(self, what: str) -> None:
        super().__init__(f"its database is damaged: {what}")


class _Page(NamedTuple):
    """A page with its overflow pages, and where it begins in the file."""

    content: bytes
    offset: int


class Reader:
    """Reads a snapshot file, and validates every offset and length that it follows.

    A valid checksum does not prove that the database is intact: etcd computes it over whatever is on its disk.

    Attributes:
        buckets: The names of all buckets.

    Raises:
        SnapshotError: The checksum is wrong, or the part that is read is corrupt.
    """

    def __init__(self, file: IO[bytes], *, verify_checksum: bool = True) -> None:
        """Verify the SHA-256 at the end of the file and the first meta page, and read the list of buckets."""
        self._file = file
        self._size = file.seek(0, os.SEEK_END) - DIGEST_BYTES
        if verify_checksum or self._size < META_BYTES:
            require_checksum(file)

        # In a snapshot, both meta pages point to the same root.
        meta = read_meta(self._read(0, META_BYTES))
        if meta is None or meta.page_bytes < META_BYTES:
            raise DamagedError("its first page has a wrong checksum")
        if (meta.magic, meta.version) != (MAGIC, VERSION):
            raise SnapshotError(
                f"its database is not in a known bbolt format: it has the magic number {meta.magic:x} and the "
                f"version {meta.version}, expected {MAGIC:x} and {VERSION}"
            )

        self.page_bytes = meta.page_bytes
        self._root = self._page(meta.root)
        self.buckets: Sequence[bytes] = [name for name, _ in self._pairs_below(self._root, _IS_BUCKET)]

    def pairs(self, bucket: bytes, *, only_last: bool = False) -> Iterator[Pair]:
        """Yield a bucket's keys and values, sorted by key. With ``only_last``, read only the highest key."""
        return self._pairs_below(self._bucket_root(bucket), expected_flags=0, only_last=only_last)

    def remove_keys(self, bucket: bytes, is_removed: Callable[[bytes], bool]) -> None:
        """Remove some keys from a bucket. Only the pages that list them and the file's checksum change.

        The file must be open for writing. If the bucket is damaged, nothing is written.
        """
        listings = {}
        for leaf, offsets in self._leaves(self._bucket_root(bucket), visited=set()):
            keys = (key for key, _, _ in _elements(leaf, offsets, expected_flags=0))
            kept = [offset for offset, key in zip(offsets, keys, strict=True) if not is_removed(key)]
            if len(kept) < len(offsets):
                listings[leaf.offset] = _listing_only(leaf, kept)
        if not listings:
            return

        for offset, listing in listings.items():
            self._file.seek(offset)
            self._file.write(listing)
        digest = _sha256(self._file, self._size)
        self._file.seek(self._size)
        self._file.write(digest)
        self._file.flush()

    def _bucket_root(self, bucket: bytes) -> _Page:
        for leaf, offsets in self._leaves(self._root, visited=set()):
            for name, value, value_start in _elements(leaf, offsets, _IS_BUCKET):
                if name != bucket or len(value) < BUCKET_HEADER.size:
                    continue
                root_number, _ = BUCKET_HEADER.unpack_from(value)
                if root_number:
                    return self._page(root_number)
                # A small bucket is stored inline: its only page follows its header.
                return _Page(value[BUCKET_HEADER.size :], leaf.offset + value_start + BUCKET_HEADER.size)
        raise DamagedError(f"it has no bucket {bucket!r}")

    def _pairs_below(self, root: _Page, expected_flags: int, *, only_last: bool = False) -> Iterator[Pair]:
        """Yield the pairs of a tree, and raise an error unless their keys ascend."""
        previous_key = b""
        for leaf, offsets in self._leaves(root, visited=set(), only_last=only_last):
            for key, value, _ in _elements(leaf, offsets, expected_flags):
                if key <= previous_key:
                    raise DamagedError("its keys are out of order")
                previous_key = key
                yield key, value

    def _leaves(
        self, page: _Page, visited: set[int], depth: int = 0, *, only_last: bool = False
    ) -> Iterator[tuple[_Page, range]]:
        """Yield each leaf of the tree below a page, with the offsets of its elements.

        Args:
            visited: Collects the page numbers, to detect a cycle.
            only_last: Follow only the last element of each page, and so reach only the highest key.
        """
        # The padding makes a truncated page fail the checks below, instead of failing to unpack.
        number, kind, count, _ = PAGE_HEADER.unpack_from(page.content.ljust(PAGE_HEADER.size, b"\0"))
        elements_end = PAGE_HEADER.size + count * _ELEMENT_BYTES
        is_malformed = kind not in {BRANCH_PAGE, LEAF_PAGE} or elements_end > len(page.content)
        if is_malformed or number in visited or depth > _MAX_LEVELS:
            raise DamagedError(f"page {number} is invalid")
        visited.add(number)

        offsets = range(PAGE_HEADER.size, elements_end, _ELEMENT_BYTES)
        if only_last:
            offsets = offsets[-1:]
        if kind == LEAF_PAGE:
            yield page, offsets
            return
        for offset in offsets:
            _, _, child_number = BRANCH_ELEMENT.unpack_from(page.content, offset)
            yield from self._leaves(self._page(child_number), visited, depth + 1, only_last=only_last)

    def _page(self, number: int) -> _Page:
        offset = number * self.page_bytes
        page = self._read(offset, self.page_bytes)
        stored_number, _, _, overflow_pages = PAGE_HEADER.unpack_from(page)
        if stored_number != number:
            raise DamagedError(f"page {number} has the wrong page number in its header")

        if overflow_pages:
            page = self._read(offset, (1 + overflow_pages) * self.page_bytes)
        return _Page(page, offset)

    def _read(self, offset: int, size: int) -> bytes:
        if offset + size > self._size or size > _MAX_PAGE_BYTES:
            raise DamagedError("a page is too long, or lies beyond the end of the file")
        if sys.platform == "win32":  # the command runs there too, and Windows has no pread
            self._file.seek(offset)
            return self._file.read(size)
        return os.pread(self._file.fileno(), size, offset)


def _elements(leaf: _Page, offsets: range, expected_flags: int) -> Iterator[tuple[bytes, bytes, int]]:
    """Yield the key and the value of these elements of a leaf, and the value's offset in the leaf.

    Args:
        expected_flags: The flags of every element: ``_IS_BUCKET`` in the tree that lists the buckets, and otherwise 0.
    """
    content = leaf.content
    for offset in offsets:
        flags, distance_to_key, key_bytes, value_bytes = LEAF_ELEMENT.unpack_from(content, offset)
        key_start = offset + distance_to_key
        value_start = key_start + key_bytes
        value_end = value_start + value_bytes
        if flags != expected_flags or value_end > len(content):
            number, *_ = PAGE_HEADER.unpack_from(content)
            raise DamagedError(f"page {number} has an invalid element")
        yield content[key_start:value_start], content[value_start:value_end], value_start


def _listing_only(leaf: _Page, offsets: Sequence[int]) -> bytes:
    """Return a new beginning for a leaf, which lists only these elements. Keys and values stay where they are."""
    number, kind, _, overflow_pages = PAGE_HEADER.unpack_from(leaf.content)
    listing = PAGE_HEADER.pack(number, kind, len(offsets), overflow_pages)
    for offset in offsets:
        flags, distance_to_key, key_bytes, value_bytes = LEAF_ELEMENT.unpack_from(leaf.content, offset)
        moved_by = offset - len(listing)  # the distance is counted from the element
        listing += LEAF_ELEMENT.pack(flags, distance_to_key + moved_by, key_bytes, value_bytes)
    return listing


def write(file: IO[bytes], buckets: Mapping[bytes, Iterable[Pair]], page_bytes: int) -> None:
    """Write a snapshot into an empty file. The pairs of each bucket must be sorted by key."""
    writer = _PageWriter(file, page_bytes)
    file.seek(_FREE_LIST_PAGE * page_bytes)
    writer.add(_FREE_LIST, count=0, content=b"")

    bucket_headers = []
    for name in sorted(buckets):
        bucket_root = writer.add_tree(buckets[name], flags=0)
        bucket_headers.append((name, BUCKET_HEADER.pack(bucket_root, 0)))
    root = writer.add_tree(bucket_headers, _IS_BUCKET)
    size = file.tell()

    # The two meta pages start the file, but they point to the root, which is only known now.
    file.seek(0)
    for transaction in (0, 1):
        meta = Meta(
            magic=MAGIC,
            version=VERSION,
            page_bytes=page_bytes,
            flags=0,
            root=root,
            sequence=0,
            free_list=_FREE_LIST_PAGE,
            pages=size // page_bytes,
            transaction=transaction,
        )
        file.write(meta.as_page(transaction))

    file.write(_sha256(file, size))
    file.flush()


class _PageWriter:
    """Writes pages at a file's current position."""

    def __init__(self, file: IO[bytes], page_bytes: int) -> None:
        self._file = file
        self._page_bytes = page_bytes

    def add(self, kind: int, count: int, content: bytes) -> int:
        """Write a page of ``count`` elements, with overflow pages if needed. Return its page number."""
        number = self._file.tell() // self._page_bytes
        page_count = self._pages_for(len(content))
        header = PAGE_HEADER.pack(number, kind, count, page_count - 1)
        self._file.write((header + content).ljust(page_count * self._page_bytes, b"\0"))
        return number

    def add_tree(self, pairs: Iterable[Pair], flags: int) -> int:
        """Write a B+tree from the leaves up. Return the page number of its root."""
        level: list[_Child] = []
        for leaf in self._split_into_leaves(pairs):
            first_key, _ = leaf[0]
            level.append((first_key, self._add_leaf(leaf, flags)))
        if not level:
            return self._add_leaf((), flags)

        while len(level) > 1:
            parents: list[_Child] = []
            for branch in self._split_into_branches(level):
                first_key, _ = branch[0]
                parents.append((first_key, self._add_branch(branch)))
            level = parents
        _, root = level[0]
        return root

    def _split_into_leaves(self, pairs: Iterable[Pair]) -> Iterator[Sequence[Pair]]:
        """Yield the pairs of each leaf. A leaf is full when the next pair would need another page."""
        leaf: list[Pair] = []
        leaf_bytes = 0
        previous_key = b""
        for key, value in pairs:
            if key <= previous_key:
                raise SnapshotError("the keys of a bbolt bucket are not sorted")
            previous_key = key

            pair_bytes = _ELEMENT_BYTES + len(key) + len(value)
            if len(leaf) >= _MIN_ELEMENTS and self._pages_for(leaf_bytes + pair_bytes) > self._pages_for(leaf_bytes):
                yield leaf
                leaf = []
                leaf_bytes = 0
            leaf.append((key, value))
            leaf_bytes += pair_bytes
        if leaf:
            yield leaf

    def _split_into_branches(self, children: Sequence[_Child]) -> Iterator[Sequence[_Child]]:
        """Yield the children of each branch, spread evenly because bbolt panics on a branch with only one child."""
        max_key_bytes = max(len(key) for key, _ in children)
        fitting_children = (self._page_bytes - PAGE_HEADER.size) // (_ELEMENT_BYTES + max_key_bytes)
        max_children = max(_MIN_ELEMENTS, fitting_children)
        branch_count = math.ceil(len(children) / max_children)

        for index in range(branch_count):
            start = len(children) * index // branch_count
            end = len(children) * (index + 1) // branch_count
            yield children[start:end]

    def _add_leaf(self, pairs: Sequence[Pair], flags: int) -> int:
        """Write a leaf page: first the elements, which point to their keys, then the keys and values."""
        elements = []
        distance_to_key = len(pairs) * _ELEMENT_BYTES  # counted from the start of each element
        for key, value in pairs:
            elements.append(LEAF_ELEMENT.pack(flags, distance_to_key, len(key), len(value)))
            # The next key starts after this value, and the next element starts one element closer to it.
            distance_to_key += len(key) + len(value) - _ELEMENT_BYTES

        keys_and_values = (part for pair in pairs for part in pair)
        return self.add(LEAF_PAGE, len(pairs), b"".join([*elements, *keys_and_values]))

    def _add_branch(self, children: Sequence[_Child]) -> int:
        """Write a branch page: first the elements, which point to their keys, then the keys."""
        elements = []
        distance_to_key = len(children) * _ELEMENT_BYTES  # counted from the start of each element
        for key, page_number in children:
            elements.append(BRANCH_ELEMENT.pack(distance_to_key, len(key), page_number))
            # The next key starts after this key, and the next element starts one element closer to it.
            distance_to_key += len(key) - _ELEMENT_BYTES

        keys = (key for key, _ in children)
        return self.add(BRANCH_PAGE, len(children), b"".join([*elements, *keys]))

    def _pages_for(self, content_bytes: int) -> int:
        return (PAGE_HEADER.size + content_bytes + self._page_bytes - 1) // self._page_bytes  # rounded up


def require_checksum(file: IO[bytes]) -> None:
    """Raise a SnapshotError unless the file can hold a database, and ends with the SHA-256 of its content."""
    size = file.seek(0, os.SEEK_END) - DIGEST_BYTES
    if size < META_BYTES or _sha256(file, size) != file.read():
        raise SnapshotError("its checksum is wrong: it is damaged, or not a snapshot")


def _sha256(file: IO[bytes], size: int) -> bytes:
    """Return the SHA-256 of a file's first ``size`` bytes, and leave the file's position just after them."""
    digest = hashlib.sha256()
    file.seek(0)
    while chunk := file.read(min(size - file.tell(), 1024**2)):
        digest.update(chunk)
    return digest.digest()

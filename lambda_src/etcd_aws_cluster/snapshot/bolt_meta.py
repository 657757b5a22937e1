"""The page layout of a bbolt database, including the two meta pages at the start of the file.

https://github.com/etcd-io/bbolt/tree/v1.4.3/internal/common
"""

from struct import Struct
from typing import NamedTuple

MAGIC = 0xED0CDAED
VERSION = 2
PAGE_HEADER = Struct("<QHHI")  # page number, page type, element count, overflow page count
BRANCH_PAGE = 0x01
LEAF_PAGE = 0x02
BRANCH_ELEMENT = Struct("<IIQ")  # key offset, key length, child page
LEAF_ELEMENT = Struct("<IIII")  # flags, key offset, key length, value length
BUCKET_HEADER = Struct("<QQ")  # root page, sequence. If the root page is 0, the bucket's only page follows inline
_FIELDS = Struct("<IIIIQQQQQ")
_CHECKSUM_BYTES = 8
_META_PAGE = 0x04
META_BYTES = PAGE_HEADER.size + _FIELDS.size + _CHECKSUM_BYTES
"""How many bytes of a meta page are in use."""


class Meta(NamedTuple):
    """The state of a database after one transaction. ``pages`` counts all pages up to the last one in use."""

    magic: int
    version: int
    page_bytes: int
    flags: int
    root: int
    sequence: int
    free_list: int
    pages: int
    transaction: int

    @property
    def database_bytes(self) -> int:
        """The size of the database's pages. In a file, a checksum or unused space may follow them."""
        return self.pages * self.page_bytes

    def as_page(self, number: int) -> bytes:
        """Serialize this state as the meta page with the given page number."""
        fields = _FIELDS.pack(*self)
        header = PAGE_HEADER.pack(number, _META_PAGE, 0, 0)
        return (header + fields + _checksum(fields)).ljust(self.page_bytes, b"\0")


def read_meta(page: bytes) -> Meta | None:
    """Read a meta page. Return None if its checksum is wrong, for example after an interrupted write."""
    checksum_offset = META_BYTES - _CHECKSUM_BYTES
    fields = page[PAGE_HEADER.size : checksum_offset]
    stored_checksum = page[checksum_offset:META_BYTES]
    if stored_checksum != _checksum(fields):
        return None
    return Meta(*_FIELDS.unpack(fields))


def _checksum(content: bytes) -> bytes:
    """Return the 64-bit FNV-1a hash."""
    value = 0xCBF29CE484222325
    for byte in content:
        value = (value ^ byte) * 0x100000001B3 % 2**64
    return value.to_bytes(_CHECKSUM_BYTES, "little")

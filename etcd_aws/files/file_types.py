"""Recognizes a file by its first bytes."""

import re

from etcd_aws_cluster.snapshot.bolt_meta import MAGIC, META_BYTES, VERSION, Meta, read_meta

_PAGE_SIZES = (4096, 8192, 16384, 32768, 65536)
"""bbolt uses the operating system's page size."""
HEAD_BYTES = 2 * max(_PAGE_SIZES)
"""How many of a file's first bytes the functions in this module need."""

_UNPACK = "Unpack it first"
_FIND_DATABASE = "Import the file member/snap/db of the same data directory"
_OTHER_TYPES = {
    rb"\Z": "is empty",
    rb"\x1f\x8b": f"seems to be a gzip file. {_UNPACK}",
    rb"PK\x03\x04": f"seems to be a zip archive. {_UNPACK}",
    rb".{257}ustar": f"seems to be a tar archive. {_UNPACK}, and import the snapshot or the file member/snap/db in it",
    rb"\x28\xb5\x2f\xfd": f"seems to be compressed with zstd. {_UNPACK}",
    rb"\xfd7zXZ\0": f"seems to be compressed with xz. {_UNPACK}",
    rb"BZh[1-9]": f"seems to be compressed with bzip2. {_UNPACK}",
    rb"\x78[\x01\x9c\xda]": f"seems to be compressed with zlib. {_UNPACK}",
    rb"Salted__|age-encryption\.org/|-----BEGIN (PGP|AGE) ": "seems to be encrypted. Decrypt it first",
    rb"SQLite format 3\0": "seems to be an SQLite database, as k3s uses when it runs without etcd",
    rb".{8}\x08\x04\x10": f"seems to be a write-ahead log of etcd. {_FIND_DATABASE}",
    rb'\[\{"etcdEvent"': "seems to be a delta snapshot of etcd-druid. Import a file whose name begins with Full",
    rb"\s*<[?!a-zA-Z]": "seems to be HTML or XML, such as the error page of a failed download",
    rb'\s*[\[{]\s*["{]': "seems to be JSON",
    rb"[^\0-\x08\x0e-\x1f]+\Z": "seems to be text",
    rb"\0+\Z": "begins with nothing but zeros",
    rb".{16}\xed\xda\x0c\xed": "seems to be an etcd database whose first pages are damaged or cut off",
}


def is_gzip(head: bytes) -> bool:
    """Whether a file is compressed with gzip."""
    return head.startswith(b"\x1f\x8b")


def is_zip(head: bytes) -> bool:
    """Whether a file is a zip archive, with or without entries."""
    return head.startswith((b"PK\x03\x04", b"PK\x05\x06"))


def current_meta(head: bytes) -> Meta | None:
    """Return the meta page that etcd would use; None if the file is not a bbolt database.

    bbolt alternates between two meta pages, so either can be the newer one. The first is at offset 0. The second is
    one page further, and the page size is not known yet, so each possible size is tried.
    """
    candidates = []
    for offset in (0, *_PAGE_SIZES):
        meta = read_meta(head[offset : offset + META_BYTES])
        if meta is None or (meta.magic, meta.version) != (MAGIC, VERSION):
            continue
        is_first_or_second_page = offset in {0, meta.page_bytes}
        if meta.page_bytes in _PAGE_SIZES and is_first_or_second_page:
            candidates.append(meta)
    return max(candidates, key=lambda meta: meta.transaction, default=None)


def describe(head: bytes) -> str:
    """Describe a file that is not a database. The result follows the file's name in an error message."""
    for pattern, description in _OTHER_TYPES.items():
        if re.match(pattern, head, re.DOTALL):
            return description
    return f"has an unknown format that begins with the bytes {head[:8].hex(' ')}"

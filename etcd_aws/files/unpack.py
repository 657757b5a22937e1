"""Converts other kinds of backups to an ordinary snapshot: a zip, a gzip, or a copy of a member's database file."""

import errno
import gzip
import hashlib
import os
import shutil
import tempfile
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import IO, NamedTuple, cast

from rich.filesize import decimal

from etcd_aws_cluster.snapshot.bolt_meta import Meta
from etcd_aws_cluster.snapshot.checksum import DIGEST_BYTES

from ..errors import CommandError
from ..progress_bar import progress_bar
from ..wait_line import waiting
from .file_types import HEAD_BYTES, current_meta, describe, is_gzip, is_zip

MAX_BYTES = 17 * 1024**3
"""The largest ``etcd:quota_mib``, and room for a database that has outgrown it."""
_MAX_ZIP_ENTRIES = 1000
_NAMED_ZIP_ENTRIES = 5
_ZIP_IS_ENCRYPTED = 0x1
_ZIP_METHODS = {zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED}
"""Python unpacks the other methods without a limit on memory."""
_CHUNK_BYTES = 1024**2
_EXPECTED = "Expected an etcd snapshot or a copy of member/snap/db, either uncompressed or in a zip or gzip file"
_NO_CHECKSUM = (
    "This is a copy of a member's database. It has no checksum, so corruption can go unnoticed. It may lack the last "
    "writes, and also older writes if etcd accepted writes while the file was copied."
)


class LocalSnapshot(NamedTuple):
    """A file as ``etcdctl snapshot save`` writes it, with notes about its source for the operator."""

    file: IO[bytes]
    digest: str
    size: int
    notes: Sequence[str] = ()


def is_snapshot(head: bytes, size: int) -> bool:
    """Whether a file has the layout of a snapshot: a database followed by a checksum. The checksum is not verified."""
    meta = current_meta(head)
    return meta is not None and size == meta.database_bytes + DIGEST_BYTES


def refuse_early(name: str, head: bytes, size: int) -> None:
    """Refuse a file before reading all of it, if its first bytes and its size show that it cannot be imported."""
    _require_within_size_limit(name, size)
    if not is_zip(head) and not is_gzip(head):
        meta = _require_database(name, head)
        _require_all_pages(name, meta, size)


@waiting("the snapshot's checksum")
def checksum_of(file: IO[bytes]) -> str | None:
    """Return the SHA-256 at the end of a snapshot, or None if it does not match the content."""
    checksum = _TrailingChecksum()
    file.seek(0)
    while chunk := file.read(_CHUNK_BYTES):
        checksum.update(chunk)
    return checksum.last_bytes.hex() if checksum.is_valid else None


@contextmanager
def as_snapshot(name: str, file: IO[bytes]) -> Iterator[LocalSnapshot]:
    """Yield the file itself if it is a snapshot, and otherwise a temporary snapshot with its data.

    Raises:
        CommandError: The file is not a complete backup of etcd, or is too large.
    """
    size = file.seek(0, os.SEEK_END)
    head = _head_of(file)
    if is_snapshot(head, size):
        digest = checksum_of(file)
        if digest is None:
            raise _wrong_checksum(name)
        yield LocalSnapshot(file, digest, size)
        return

    refuse_early(name, head, size)
    with temporary_file() as output:
        with _content(name, file, head) as (content_name, content):
            snapshot = _write_snapshot(content_name, content, output)
        if _head_of(file) != head:  # etcd rewrites a meta page at the start of the file with every commit
            raise CommandError(f"{name} has changed while it was read. Stop etcd first, or run etcdctl snapshot save")
        yield snapshot


@contextmanager
def temporary_file() -> Iterator[IO[bytes]]:
    """Yield an unnamed temporary file. It will hold etcd's data unencrypted, so it must vanish even after a crash."""
    try:
        with tempfile.TemporaryFile() as file:
            yield file
    except OSError as error:
        if error.errno not in {errno.ENOSPC, errno.EDQUOT}:
            raise
        raise _no_space("is full") from error


def require_space(size: int) -> None:
    """Refuse to write a temporary file that would fill the disk."""
    free = shutil.disk_usage(tempfile.gettempdir()).free
    if size > free:
        raise _no_space(f"has {decimal(free)} free, and the import needs {decimal(size)}")


class _TrailingChecksum:
    """Checks whether a stream ends with the SHA-256 of everything before."""

    def __init__(self) -> None:
        self._digest = hashlib.sha256()
        self.last_bytes = b""

    def update(self, chunk: bytes) -> None:
        """Hash the next chunk, but hold back the stream's last 32 bytes so far, because they may be the checksum."""
        pending = self.last_bytes + chunk
        self._digest.update(pending[:-DIGEST_BYTES])
        self.last_bytes = pending[-DIGEST_BYTES:]

    @property
    def is_valid(self) -> bool:
        return self.last_bytes == self._digest.digest()


def _head_of(file: IO[bytes]) -> bytes:
    file.seek(0)
    head = file.read(HEAD_BYTES)
    file.seek(0)
    return head


@contextmanager
def _content(name: str, file: IO[bytes], head: bytes) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield a name for messages, and a stream of the database. An archive is unpacked while the stream is read."""
    if not is_gzip(head) and not is_zip(head):
        yield name, file
        return

    try:
        if is_gzip(head):
            with gzip.GzipFile(fileobj=file, mode="rb") as content:
                yield f"the content of {name}", cast("IO[bytes]", content)
        else:
            with zipfile.ZipFile(file) as archive:
                entry = _database_in(name, archive)
                with archive.open(entry) as content:
                    yield f"{entry.filename} in {name}", content
    except (EOFError, ValueError, NotImplementedError, zlib.error, gzip.BadGzipFile, zipfile.BadZipFile) as error:
        kind = "gzip file" if is_gzip(head) else "zip archive"
        raise CommandError(f"{name} is an incomplete or damaged {kind}. Copy it again ({error})") from error


def _database_in(name: str, archive: zipfile.ZipFile) -> zipfile.ZipInfo:
    """Return the archive's only etcd database. Extra files, such as those that macOS adds, are ignored."""
    entries = [entry for entry in archive.infolist() if not entry.filename.endswith("/")]
    if not entries:
        raise CommandError(f"{name} is a zip archive without files")
    if len(entries) > _MAX_ZIP_ENTRIES:
        raise CommandError(f"{name} is a zip archive with {len(entries):,} files, too many to search. Unpack it first")
    if any(entry.flag_bits & _ZIP_IS_ENCRYPTED or entry.compress_type not in _ZIP_METHODS for entry in entries):
        raise CommandError(f"{name} is a zip archive with a password or with unusual compression. Unpack it first")
    if any(entry.header_offset < 0 for entry in entries):  # zipfile would raise a misleading OSError
        raise zipfile.BadZipFile("an entry has a negative offset")
    if len(entries) == 1:  # if this file is not a database, a later error says what it seems to be
        return entries[0]

    databases = []
    for entry in entries:
        with archive.open(entry) as content:
            if current_meta(content.read(HEAD_BYTES)):
                databases.append(entry)
    if not databases:
        raise CommandError(f"{name} is a zip archive without a snapshot. It has {_names(entries)}")
    if len(databases) > 1:
        raise CommandError(f"{name} is a zip archive with several snapshots. Unpack one of {_names(databases)}")
    return databases[0]


def _names(entries: Sequence[zipfile.ZipInfo]) -> str:
    """List the first few file names, and count the rest."""
    names = ", ".join(entry.filename for entry in entries[:_NAMED_ZIP_ENTRIES])
    unnamed = len(entries) - _NAMED_ZIP_ENTRIES
    return f"{names} and {unnamed} more" if unnamed > 0 else names


def _write_snapshot(name: str, content: IO[bytes], output: IO[bytes]) -> LocalSnapshot:
    """Write a database as etcd writes a snapshot: the pages up to the last one in use, and their checksum.

    Raises:
        CommandError: The content is not a complete database, is too large, or ends with a wrong checksum.
    """
    chunk = content.read(HEAD_BYTES)
    meta = _require_database(name, chunk)
    _require_within_size_limit(name, meta.database_bytes)
    require_space(meta.database_bytes + DIGEST_BYTES)

    # A database begins with two meta pages, and the one with the higher transaction number is current. In a live file
    # that can be either page, but our verification reads only the first. So do as etcd does in a snapshot: write the
    # current meta page first, and then a copy of it with a lower transaction number.
    older_meta = meta._replace(transaction=max(0, meta.transaction - 1))
    meta_pages = meta.as_page(0) + older_meta.as_page(1)
    output.write(meta_pages)

    new_checksum = hashlib.sha256(meta_pages)
    old_checksum = _TrailingChecksum()
    bytes_read = 0
    with progress_bar("Unpacking", meta.database_bytes) as advance:
        advance(len(meta_pages))
        while chunk:
            # Skip the original meta pages, and everything after the last page in use.
            start = max(0, len(meta_pages) - bytes_read)
            end = max(0, meta.database_bytes - bytes_read)
            pages = chunk[start:end]
            output.write(pages)
            new_checksum.update(pages)
            advance(len(pages))

            old_checksum.update(chunk)
            bytes_read += len(chunk)
            _require_within_size_limit(name, bytes_read)
            chunk = content.read(_CHUNK_BYTES)

    _require_all_pages(name, meta, bytes_read)
    has_checksum = bytes_read % meta.page_bytes != 0  # without a checksum, the file consists of whole pages
    if has_checksum and not old_checksum.is_valid:
        raise _wrong_checksum(name)

    output.write(new_checksum.digest())
    output.flush()
    notes = [] if has_checksum else [_NO_CHECKSUM]
    return LocalSnapshot(output, new_checksum.hexdigest(), output.tell(), notes)


def _require_database(name: str, head: bytes) -> Meta:
    """Return the database's meta page, or raise an error that says what the file seems to be instead."""
    meta = current_meta(head)
    if meta is None:
        raise CommandError(f"{name} {describe(head)}.\n{_EXPECTED}")
    return meta


def _require_all_pages(name: str, meta: Meta, size: int) -> None:
    if size < meta.database_bytes:
        raise CommandError(f"{name} is incomplete: it has {size:,} of {meta.database_bytes:,} bytes. Copy it again")


def _require_within_size_limit(name: str, size: int) -> None:
    if size > MAX_BYTES:
        raise CommandError(f"{name} is larger than {MAX_BYTES / 1024**3:g} GiB, which is the limit for an import")


def _wrong_checksum(name: str) -> CommandError:
    return CommandError(f"{name} is damaged or incomplete: its checksum is wrong. Copy it again")


def _no_space(problem: str) -> CommandError:
    return CommandError(
        f"the temporary folder {tempfile.gettempdir()} {problem}. Set TMPDIR to a folder with more room"
    )

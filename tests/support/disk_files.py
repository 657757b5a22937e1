"""Files with the contents of disks: new ones as AWS may deliver them, and used ones."""

import gzip
import lzma
import random
import subprocess

GIB = 1024**3
MIB = 1024**2
SECTOR = 512


def _write(disk, offset, data):
    with disk.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def random_bytes(count):
    return random.Random(count).randbytes(count)  # noqa: S311 - the same bytes in each run


def _alternating(run_bytes):
    """Return a MiB in which runs of random bytes and of zeros alternate."""
    data = bytearray(random_bytes(MIB))
    for offset in range(0, MIB, 2 * run_bytes):
        data[offset : offset + run_bytes] = bytes(run_bytes)
    return bytes(data)


# AWS promises no more than zeros or pseudorandom data: https://docs.aws.amazon.com/ebs/latest/userguide/ebs-volumes.html
NEW_CONTENTS = {
    "random": random_bytes(MIB),
    "zeros": b"",
    "one random sector": random_bytes(SECTOR),
    "alternating sectors": _alternating(SECTOR),
    "zeros, then random": _alternating(MIB // 2),
}


def new_disk(path, size=GIB, content="random"):
    """Create a new disk. Only the first and the last MiB are written, where ``blkid`` looks for signatures."""
    with path.open("wb") as file:
        file.truncate(size)
    for offset in (0, size - MIB):
        _write(path, offset, NEW_CONTENTS[content])
    return path


def formatted(disk, label):
    """Create an ext4 file system on a disk, and return the disk."""
    subprocess.run(["mkfs.ext4", "-q", "-F", "-E", "lazy_journal_init=1", "-L", label, disk], check=True)
    return disk


def label_of(disk):
    """Return the label of a disk's file system, or an empty string."""
    command = ["blkid", "--probe", "--output", "value", "--match-tag", "LABEL", disk]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def _overwrite(offset, data):
    return lambda disk: _write(disk, offset, data)


def _corrupt_file_system(offset, data):
    return lambda disk: _write(formatted(disk, "etcd-data"), offset, data)


USES = {
    "another file system": lambda disk: formatted(disk, "photos"),
    "a partition table": _overwrite(0, bytes(510) + b"\x55\xaa"),
    "a RAID superblock at the end": _overwrite(GIB - 64 * 1024, 0xA92B4EFC.to_bytes(4096, "little")),
    "a few raw bytes": _overwrite(4096, b"a database on a raw disk".ljust(SECTOR, b"\0")),
    "text in the last sector": _overwrite(MIB - SECTOR, random_bytes(SECTOR // 2).hex().encode()),
    "a repeated sector": _overwrite(4096, bytes(range(256)) * 4),
    "a gzip archive": _overwrite(0, gzip.compress(random_bytes(8 * SECTOR), mtime=0)[: 8 * SECTOR]),
    "an xz archive": _overwrite(0, lzma.compress(random_bytes(8 * SECTOR), preset=0)[: 8 * SECTOR]),
    "the output of openssl enc": _overwrite(0, b"Salted__" + random_bytes(8 * SECTOR - 8)),
    "etcd's, with a superblock of zeros": _corrupt_file_system(1024, bytes(1024)),
    "etcd's, with a random superblock": _corrupt_file_system(1024, random_bytes(1024)),
    "etcd's, with a first MiB of zeros": _corrupt_file_system(0, bytes(MIB)),
    "etcd's, with a random first MiB": _corrupt_file_system(0, random_bytes(MIB)),
}
"""Functions that put something on a disk, after which it must never be formatted."""

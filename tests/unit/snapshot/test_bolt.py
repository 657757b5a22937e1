"""Writing and reading bbolt files. test_mvcc.py reads damaged ones."""

import tempfile

import pytest

from etcd_aws_cluster.core.errors import SnapshotError
from etcd_aws_cluster.snapshot import bolt


@pytest.mark.parametrize("count", [0, 1, 4, 5, 681, 20_000])
@pytest.mark.parametrize("page_bytes", [512, 4096, 65536])
def test_a_written_file_reads_back_unchanged_and_a_changed_byte_is_detected(count: int, page_bytes: int) -> None:
    pairs = [(number.to_bytes(8), b"v" * (9000 if number % 100 == 1 else number % 7)) for number in range(count)]
    with tempfile.TemporaryFile() as file:
        bolt.write(file, {b"key": pairs, b"alarm": ()}, page_bytes)
        reader = bolt.Reader(file)
        assert {name: list(reader.pairs(name)) for name in reader.buckets} == {b"alarm": [], b"key": pairs}
        assert list(reader.pairs(b"key", only_last=True)) == pairs[-1:]

        file.seek(page_bytes - 1)
        file.write(b"x")
        with pytest.raises(SnapshotError, match="checksum"):
            bolt.Reader(file)

"""Answers that etcd streams, cut into lines."""

import itertools

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.etcd.streams import lines


@pytest.mark.parametrize("size", [1, 2, 3, 5, 100])
def test_lines_do_not_depend_on_chunk_boundaries(size: int) -> None:
    answer = b"one\n\ntwo\nthree\nno end"
    chunks = [answer[start : start + size] for start in range(0, len(answer), size)]
    assert list(lines(chunks)) == [b"one", b"two", b"three", b"no end"]


def test_a_line_that_never_ends_is_an_error() -> None:
    with pytest.raises(EtcdError, match="a line has more than"):
        next(lines(itertools.repeat(b"x" * 4096)))

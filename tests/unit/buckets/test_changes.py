"""Reading stored changes: corruption is reported, memory is bounded, and a search finds each key."""

import gzip
import io
import json
import random
import tracemalloc
from base64 import b64decode, b64encode
from contextlib import suppress
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.core.errors import SnapshotError
from tests.support.damaged_files import LINES, damage, json_lines, read_segment


@pytest.mark.parametrize("seed", range(3))
def test_a_segment_with_corrupt_bytes_is_refused_or_reads_unchanged(seed):
    dice, content = random.Random(seed), gzip.compress(json_lines(LINES), mtime=0)  # noqa: S311 - no secret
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
            read_segment(gzip.compress(json_lines(lines), 1))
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


@pytest.mark.parametrize("length", range(8))
def test_stored_changes_are_found_by_a_prefix_of_any_length(length):
    prefix = b"/a\xff\xfb\xef/c"[:length]
    keys = [prefix + bytes([byte]) for byte in range(256)] + [prefix or b"x", b"other"]
    lines = [{"events": [{"kv": {"key": b64encode(key).decode()}}]} for key in keys] + [{"leases": {}}]
    content = gzip.compress("\n".join(json.dumps(line, separators=(",", ":")) for line in lines).encode())
    bucket = ChangeBucket(Mock(get_object=lambda **_: {"Body": io.BytesIO(content)}), "changes")

    found = [b64decode(event["kv"]["key"]) for event in bucket.search(Segment("c1", 0, 1, 2), [prefix])]

    assert found == [key for key in keys if key.startswith(prefix)]

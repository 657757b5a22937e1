"""Each printed name selects its key, and stored changes are searched by such names."""

import gzip
import io
import json
from base64 import b64decode, b64encode
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcd_aws_cluster.api.key_names import KeyPattern, name_of_argument, readings, show
from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket

PARTS = [b"\\", b"x41", b"n", b"\n", b"\xfd", b"\0", b"/", "ä".encode(), "\u0080".encode(), "…".encode(), b"a" * 299]
KEYS = st.binary(min_size=1) | st.lists(st.sampled_from(PARTS), min_size=1).map(b"".join)


@given(KEYS)
def test_a_printed_name_selects_its_key_and_no_longer_one(key):
    name = show(key)
    patterns = readings(name, is_exact=True)
    assert name.isprintable()
    assert any(pattern.matches(key) for pattern in patterns)
    assert not any(pattern.matches(key + b"!") for pattern in patterns)


@given(KEYS)
def test_raw_bytes_in_an_argument_select_their_key(key):
    name = name_of_argument(key.decode(errors="surrogateescape"))
    assert KeyPattern(key) in readings(name)


def test_a_name_is_matched_literally_before_its_escapes_are_interpreted():
    assert readings(r"/unit\x2dname") == [KeyPattern(rb"/unit\x2dname"), KeyPattern(b"/unit-name")]
    assert readings(r"C:\Users\x") == [KeyPattern(rb"C:\Users\x")]
    assert show(rb"/unit\x2dname") == r"/unit\x2dname"


def test_escapes_that_earlier_releases_print_are_read():
    assert readings(r"\u200b\U000e0001\t")[1].start == "\u200b\U000e0001\t".encode()


@pytest.mark.parametrize("length", range(8))
def test_stored_changes_are_found_by_a_prefix_of_any_length(length):
    prefix = b"/a\xff\xfb\xef/c"[:length]
    keys = [prefix + bytes([byte]) for byte in range(256)] + [prefix or b"x", b"other"]
    lines = [{"events": [{"kv": {"key": b64encode(key).decode()}}]} for key in keys] + [{"leases": {}}]
    content = gzip.compress("\n".join(json.dumps(line, separators=(",", ":")) for line in lines).encode())
    bucket = ChangeBucket(Mock(get_object=lambda **_: {"Body": io.BytesIO(content)}), "changes")

    found = [b64decode(event["kv"]["key"]) for event in bucket.search(Segment("c1", 0, 1, 2), [prefix])]

    assert found == [key for key in keys if key.startswith(prefix)]

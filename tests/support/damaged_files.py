"""Events from which tests build snapshots and segments, and random damage for those files."""

import io
import json
from base64 import b64encode
from types import SimpleNamespace

from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.snapshot.mvcc import entries

PAGE_BYTES = 512
LAST_REVISION = 120
SEGMENT = Segment("c1", 0, 1, LAST_REVISION)
_PAGE_HEADER_BYTES = 48
"""The header of a page, and its first elements."""


def _event(revision):
    """Return a change of one of 50 keys. Some are deletions, some have a lease, and some values exceed a page."""
    key = b"key%d" % (revision % 50)
    value = b"v" * revision * (revision % 7)
    event = {
        "kv": {
            "key": b64encode(key).decode(),
            "value": b64encode(value).decode(),
            "create_revision": "2",
            "mod_revision": str(revision),
            "version": "1",
            "lease": str(revision % 2),
        }
    }
    if revision % 11 == 0:
        event["type"] = "DELETE"
    return event


EVENTS = [_event(revision) for revision in range(2, LAST_REVISION + 1)]
LINES = [{"events": EVENTS[:60]}, {"events": EVENTS[60:]}, {"leases": {"1": 60}}]
"""The lines of a segment with those events."""


def damage(content, rng):
    """Return the content with the kinds of damage that disks and transfers cause."""
    content = bytearray(content)
    for _ in range(rng.choice((1, 1, 3, 20))):
        _damage_once(content, rng)
    return bytes(content)


def _damage_once(content, rng):
    anywhere = rng.randrange(len(content))
    page_start = anywhere - anywhere % PAGE_BYTES
    in_page_header = min(page_start + rng.randrange(_PAGE_HEADER_BYTES), len(content) - 1)
    offset = rng.choice((anywhere, in_page_header))
    other_page_start = rng.randrange(0, len(content), PAGE_BYTES)

    match rng.randrange(5):
        case 0:  # a flipped bit
            content[offset] ^= 1 << rng.randrange(8)
        case 1:  # a huge number
            content[offset : offset + 4] = b"\xff" * 4
        case 2:  # the number of another page
            content[offset] = rng.randrange(len(content) // PAGE_BYTES + 1) % 256
        case 3:  # a page that is zeroed, or overwritten with another one
            other_page = content[other_page_start : other_page_start + PAGE_BYTES]
            content[page_start : page_start + PAGE_BYTES] = rng.choice((bytes(PAGE_BYTES), other_page))
        case _:  # a truncation
            del content[offset + 1 :]


def json_lines(lines):
    """Return the uncompressed content of a segment."""
    return "".join(json.dumps(line) + "\n" for line in lines).encode()


def read_segment(content):
    """Read a compressed segment as a restore does, and return its entries."""
    s3 = SimpleNamespace(get_object=lambda **_request: {"Body": io.BytesIO(content)})
    events = ChangeBucket(s3, "bucket").events([SEGMENT], {})
    return list(entries(events, 1, LAST_REVISION))

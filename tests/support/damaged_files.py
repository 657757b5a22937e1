"""Events from which tests build snapshots and segments, and random damage for those files."""

import io
import json
from base64 import b64encode
from types import SimpleNamespace

from etcd_aws_cluster.buckets.chain import Segment
from etcd_aws_cluster.buckets.changes import ChangeBucket
from etcd_aws_cluster.snapshot.mvcc import entries

PAGE_BYTES, LAST = 512, 120
SEGMENT = Segment("c1", 0, 1, LAST)
EVENTS = [
    {
        "kv": {"key": b64encode(b"key%d" % (n % 50)).decode(), "value": b64encode(b"v" * n * (n % 7)).decode()}
        | {"create_revision": "2", "mod_revision": str(n), "version": "1", "lease": str(n % 2)},
        **({"type": "DELETE"} if n % 11 == 0 else {}),
    }
    for n in range(2, LAST + 1)
]
LINES = [{"events": EVENTS[:60]}, {"events": EVENTS[60:]}, {"leases": {"1": 60}}]


def damage(content, dice):
    """Return bytes with the kind of damage that disks and transfers cause. Page headers get much of it."""
    content = bytearray(content)
    for _ in range(dice.choice((1, 1, 3, 20))):
        place = dice.randrange(len(content))
        place = dice.choice((place, min(place - place % PAGE_BYTES + dice.randrange(48), len(content) - 1)))
        other = dice.randrange(0, len(content), PAGE_BYTES)
        match dice.randrange(5):
            case 0:
                content[place] ^= 1 << dice.randrange(8)
            case 1:
                content[place : place + 4] = b"\xff" * 4
            case 2:
                content[place] = dice.randrange(len(content) // PAGE_BYTES + 1) % 256  # the number of another page
            case 3:
                start = place - place % PAGE_BYTES
                content[start : start + PAGE_BYTES] = dice.choice((bytes(PAGE_BYTES), content[other:][:PAGE_BYTES]))
            case _:
                del content[place + 1 :]
    return bytes(content)


def as_text(lines):
    return "".join(json.dumps(line) + "\n" for line in lines).encode()


def read_segment(content):
    s3 = SimpleNamespace(get_object=lambda **_request: {"Body": io.BytesIO(content)})
    return list(entries(ChangeBucket(s3, "bucket").events([SEGMENT], {}), 1, LAST))

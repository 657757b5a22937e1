"""A program that tunes the collector still collects its garbage, and still writes its files at exit."""

import subprocess
import sys

PROGRAM = """
import weakref
from etcd_aws.garbage import collect_less_garbage

class Cycle:
    def __init__(self):
        self.itself = self

collect_less_garbage()
first = weakref.ref(Cycle())
for _ in range(800_000):
    Cycle()
print("collected" if first() is None else "kept", end="")
"""


def test_cycles_are_still_collected_and_buffered_output_is_still_written():
    assert subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, check=True).stdout == b"collected"

"""Decides which stored changes continue which snapshot. This module does no I/O."""

import re
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from .metadata import SnapshotInfo

FOLDER = "changes/1/"
"""The number is the format's version (docs/contributing/formats.md)."""
_MAX_MS = 10**13 - 1
_KEY = re.compile(rf"{FOLDER}(\w+)/(\d{{13}})_\w+Z_(\d+)-(\d+)\.gz")


class Segment(NamedTuple):
    """The changes that one run has stored. All fields are part of its S3 key, so a listing can plan a restore.

    Attributes:
        cluster: The cluster's ID, in hex.
        read_ms: When the run read the cluster's revision, in epoch milliseconds.
        after: The revision before the segment's first change.
        until: The revision of the segment's last change.
    """

    cluster: str
    read_ms: int
    after: int
    until: int

    @property
    def is_start(self) -> bool:
        """Whether this segment has no changes. Such a segment marks where the continuous backup has started afresh."""
        return self.after == self.until

    @property
    def key(self) -> str:
        """The segment's S3 key. Its first number counts down, so S3 lists the newest segment first."""
        countdown = _MAX_MS - self.read_ms
        read_at = datetime.fromtimestamp(self.read_ms // 1000, UTC)
        return f"{FOLDER}{self.cluster}/{countdown:013}_{read_at:%Y%m%dT%H%M%S}Z_{self.after}-{self.until}.gz"

    @classmethod
    def of(cls, key: str) -> Segment | None:
        """Return the segment (a file of backed-up changes) that an S3 key names, or None for any other key."""
        match = _KEY.fullmatch(key)
        if match is None:
            return None
        cluster, countdown, after, until = match.groups()
        read_ms = _MAX_MS - int(countdown)  # the key's time counts down, so that S3 lists the newest segment first
        return cls(cluster, read_ms, int(after), int(until))


def chain_of(base: SnapshotInfo, segments: Iterable[Segment]) -> list[Segment]:
    """Return a snapshot's *chain*: the segments (files of changes) that continue it without a gap, the oldest first.

    The segments may overlap. A chain never crosses a segment that marks a fresh start of the continuous backup: the
    cluster may have been rolled back by hand, and then the same revision numbers stand for different changes.
    """
    chain: list[Segment] = []
    segments_of_cluster = [segment for segment in segments if segment.cluster == base.cluster]
    for segment in sorted(segments_of_cluster):
        if _is_start_after(base, segment):
            break  # a fresh start after the snapshot: the later segments do not continue the snapshot
        if segment.is_start:
            chain.clear()  # a fresh start before the snapshot: the earlier segments do not belong to the snapshot
        elif segment.after <= end_of(base, chain) < segment.until:  # it leaves no gap, and adds revisions
            chain.append(segment)
    return chain


def has_gap(base: SnapshotInfo, segments: Sequence[Segment]) -> bool:
    """Whether a restore that begins with the snapshot cannot reach the newest of the segments, which is the first."""
    if not segments:
        return False
    if segments[0].cluster != base.cluster or any(_is_start_after(base, segment) for segment in segments):
        return True
    return end_of(base, chain_of(base, segments)) < segments[0].until


def _is_start_after(base: SnapshotInfo, segment: Segment) -> bool:
    return segment.is_start and segment.read_ms // 1000 > base.taken_at


def end_of(base: SnapshotInfo, chain: Sequence[Segment]) -> int:
    """Return the revision that is reached by applying a chain of backed-up changes to the snapshot ``base``."""
    return chain[-1].until if chain else base.revision

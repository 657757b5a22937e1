"""Reads the forms of ISO 8601, such as ``2026-12-17T03:00+01:00``, also with another separator than T."""

import re
from datetime import datetime

_ISO_WALL_TIME = re.compile(
    r"(?P<date> \d{4} -? (?: \d\d -? \d\d | W\d\d (?:-?\d)? ) )"  # 2026-12-17, 20261217 or 2026-W51-4
    r"(?:"
    r"    [^\d+]"  # T, or another separator. But 2026-12-17+01:00 is a date with an offset
    r"    (?P<time> \d\d (?: :?\d\d (?: :?\d\d (?:[.,:]\d+)? )? )? )"
    r"    (?:\.00)?"  # 15.45 has two meanings, because ISO 8601 takes it for 15.45 hours. 15.00 has only one
    r")?",
    re.VERBOSE | re.ASCII,
)
"""fromisoformat alone would accept much more, and misread it."""
_ISO_WITH_OFFSET = re.compile(r"(?P<wall_time>.+?) ?(?P<offset>Z|[+-]\d\d(?::?\d\d)?)", re.ASCII)
_HOUR_WITH_SHORT_OFFSET = re.compile(r"\d\d-\d\d")
"""In a file's name, 14-05 means 14:05."""


def is_iso(text: str) -> bool:
    """Whether a string has the form of an ISO 8601 date or time, with or without an offset."""
    return bool(_ISO_WALL_TIME.fullmatch(text) or split_iso_offset(text))


def split_iso_offset(text: str) -> tuple[str, str] | None:
    """Return the wall time and the offset of an ISO 8601 time, or None if the string lacks either."""
    parts = _ISO_WITH_OFFSET.fullmatch(text)
    if parts is None:
        return None

    wall_time = _ISO_WALL_TIME.fullmatch(parts["wall_time"])
    if wall_time is None or wall_time["time"] is None:
        return None
    if _HOUR_WITH_SHORT_OFFSET.fullmatch(wall_time["time"] + parts["offset"]):
        return None
    return parts["wall_time"], parts["offset"]


def read_iso_wall_time(text: str) -> datetime | None:
    """Read a date and an optional time of day, without an offset. Return None for any other form.

    Raises:
        ValueError: There is no such date or time of day.
    """
    parts = _ISO_WALL_TIME.fullmatch(text)
    if parts is None:
        return None

    time_of_day = parts["time"] or "00:00"
    return datetime.fromisoformat(f"{parts['date']}T{time_of_day}")

"""Finds and reads a time of day, such as ``14:45:07.123`` or ``2:45 p.m.``."""

import re
from datetime import time

TIME_OF_DAY = re.compile(
    r"(?<![\d:])"  # not the rest of another number or time
    r"(?<![ ]-)"  # not an offset, as in Dec 16 -08:00
    r"(?="
    r"    \d\d?:\d\d | \d\d?:\d:\d"  # 14:45 or 14:5:07. But 14:5 may have been cut off
    r"    | (?<!\d\.) \d\d? (?: :\d | \.\d\d )? [ ]? [ap]\.?m\b"  # 3pm, 3:5pm or 3.45pm
    r")"
    r"(?P<hour> \d\d? )"
    r"(?: [:.] (?P<minute> \d\d? ) (?: :(?P<second> \d\d? ) (?: [.,](?P<fraction> \d+ ) )? )? )? (?!\d)"
    r"(?: [ ]? (?P<half_of_day> [ap] ) \.?m\b\.? )?",
    re.VERBOSE | re.IGNORECASE,
)
_HOURS_PER_HALF_DAY = 12


def to_time(time_of_day: re.Match[str]) -> time:
    """Convert a match of ``TIME_OF_DAY``. Raise a ValueError if there is no such time, as with 25:00."""
    hour = _to_24_hours(int(time_of_day["hour"]), time_of_day["half_of_day"])
    minute = int(time_of_day["minute"] or 0)
    second = int(time_of_day["second"] or 0)
    microsecond = int((time_of_day["fraction"] or "").ljust(6, "0")[:6])
    return time(hour, minute, second, microsecond)


def _to_24_hours(hour: int, half_of_day: str | None) -> int:
    if half_of_day == "a":
        if hour > _HOURS_PER_HALF_DAY:
            raise ValueError(f"{hour} am is not a time of day")
        return hour % _HOURS_PER_HALF_DAY
    if half_of_day == "p" and hour < _HOURS_PER_HALF_DAY:
        return hour + _HOURS_PER_HALF_DAY
    return hour

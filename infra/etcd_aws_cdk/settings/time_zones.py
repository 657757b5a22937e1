"""Time zones as people type them, in a setting or after ``--at``."""

import functools
import re
from collections.abc import Mapping
from datetime import timedelta, timezone, tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo, available_timezones

_ALIASES = {"UTC": "Etc/UTC", "Z": "Etc/UTC", "PT": "America/Los_Angeles", "ET": "America/New_York"}
_ABBREVIATIONS = {
    "WET": ("Europe/Lisbon", 0),
    "WEST": ("Europe/Lisbon", 1),
    "CET": ("Europe/Berlin", 1),
    "CEST": ("Europe/Berlin", 2),
    "MET": ("Europe/Berlin", 1),
    "EET": ("Europe/Athens", 2),
    "EEST": ("Europe/Athens", 3),
    "JST": ("Asia/Tokyo", 9),
    "EST": ("America/New_York", -5),
    "EDT": ("America/New_York", -4),
    "MST": ("America/Denver", -7),
    "MDT": ("America/Denver", -6),
    "PST": ("America/Los_Angeles", -8),
    "PDT": ("America/Los_Angeles", -7),
}
"""A region that uses each abbreviation, and its offset in hours. Others, such as CST and IST, mean several zones."""
_OFFSET = re.compile(
    r"(?:UTC|GMT)? ?(?P<sign>[+-]) ?(?P<hours>01[0-4]|[01]?[0-9]|2[0-3])(?::?(?P<minutes>[0-5][0-9]))?", re.IGNORECASE
)
_MAX_HOURS = {"+": 14, "-": 12}
"""No place has a larger offset. A larger number is something else, such as the end of the range 14:00-15:00."""


class TimeZone(NamedTuple):
    """A parsed time zone.

    Attributes:
        name: The name in the IANA database that a schedule uses. Offsets such as +05:30 have none.
        clock: The zone's local time on any date, including daylight saving time.
        stated_offset: The UTC offset of an abbreviation such as CET. For half of the year, ``clock`` differs from it.
    """

    name: str | None
    clock: tzinfo
    stated_offset: timedelta | None = None


def read_time_zone(text: str) -> TimeZone | None:
    """Read a name such as Europe/Berlin, an abbreviation such as CET, or an offset. Return None for anything else."""
    unaliased = _ALIASES.get(text.upper(), text)
    iana_name = _iana_names().get(unaliased.lower())

    if text.upper() in _ABBREVIATIONS:
        region, hours = _ABBREVIATIONS[text.upper()]
        # Schedules use ``name``, which stays the abbreviation if IANA has a zone of that name. Times are converted
        # with ``clock``, which is always the region's, because IANA's zones EST and MST have no daylight saving time.
        return TimeZone(name=iana_name or region, clock=ZoneInfo(region), stated_offset=timedelta(hours=hours))
    if iana_name:
        return TimeZone(name=iana_name, clock=ZoneInfo(iana_name))
    return _read_offset(text)


def _read_offset(text: str) -> TimeZone | None:
    """Read a UTC offset such as +05:30 or UTC-8. Return None for anything else."""
    match = _OFFSET.fullmatch(text)
    if match is None:
        return None

    hours = int(match["hours"])
    if hours > _MAX_HOURS[match["sign"]]:
        return None

    minutes = int(match["minutes"] or 0)
    offset = timedelta(hours=hours, minutes=minutes)

    # IANA's Etc/GMT names have the opposite sign.
    if match["sign"] == "+":
        clock = timezone(offset)
        name = f"Etc/GMT-{hours}"
    else:
        clock = timezone(-offset)
        name = f"Etc/GMT+{hours}"

    has_iana_name = minutes == 0 and name.lower() in _iana_names()
    if has_iana_name:
        return TimeZone(name=name, clock=clock)
    return TimeZone(name=None, clock=clock)


@functools.cache
def _iana_names() -> Mapping[str, str]:
    """Return all IANA zone names, keyed by their lowercase form."""
    return {name.lower(): name for name in available_timezones()}

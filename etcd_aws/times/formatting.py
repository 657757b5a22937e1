"""Formats times and durations for operators."""

from datetime import UTC, datetime

_SECONDS_PER_UNIT = {"d": 86400, "h": 3600, "min": 60, "s": 1}


def show_time(text: str, now: float) -> str:
    """Format a past ISO 8601 time in UTC, in the operator's time zone if that differs, and as an age."""
    moment = datetime.fromisoformat(text)
    age = duration(max(0, now - moment.timestamp()))
    in_utc = f"{moment.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"
    local = moment.astimezone()
    if not local.utcoffset():
        return f"{in_utc} ({age} ago)"
    return f"{in_utc} ({local:%a %H:%M %Z} your time, {age} ago)"


def duration(seconds: float) -> str:
    """Return a duration rounded down to its largest unit, such as ``3 h``."""
    unit = next((unit for unit, unit_seconds in _SECONDS_PER_UNIT.items() if seconds >= unit_seconds), "s")
    return f"{seconds // _SECONDS_PER_UNIT[unit]:.0f} {unit}"


def to_minute(text: str) -> str:
    """Format an ISO 8601 time, which must be in UTC, without its seconds."""
    return f"{datetime.fromisoformat(text):%Y-%m-%d %H:%M} UTC"


def between(start: str, end: str) -> str:
    """Return the duration between two ISO 8601 times, such as ``3 h``."""
    return duration((datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds())

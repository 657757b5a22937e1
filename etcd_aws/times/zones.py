"""Reads the zone of a time, and finds the moment at which that zone's clocks show the time."""

import time
from datetime import UTC, date, datetime, timedelta, timezone, tzinfo
from typing import NamedTuple

from etcd_aws_cdk.settings.time_zones import read_time_zone

from ..errors import CommandError


class Zone(NamedTuple):
    """A time zone that an operator has typed.

    Attributes:
        spelling: The name, abbreviation or offset, as it was typed.
        clock: The zone's local time on any date. As in ``datetime``, None means this computer's zone.
        stated_offset: The UTC offset of an abbreviation such as CET. For half of the year, ``clock`` differs from it.
    """

    spelling: str
    clock: tzinfo | None
    stated_offset: timedelta | None = None


def read_zone(spelling: str) -> Zone:
    """Read a name, an abbreviation, an offset, or the word ``local``.

    Raises:
        CommandError: The zone is unknown or ambiguous.
    """
    known = _known_zone(spelling)
    local = _local_zone(spelling)

    # In Manila, `date` prints PST, which is also the abbreviation of Los Angeles.
    if known and local and known.stated_offset not in {None, local.stated_offset}:
        raise CommandError(
            f"{spelling!r} is ambiguous, because it means both this computer's time zone and {known.clock}. "
            f"Replace it with the word local, or with {known.clock}"
        )

    zone = known or local
    if zone is None:
        raise CommandError(
            f"{spelling!r} is not a time zone, or is ambiguous. Use a time zone such as Europe/Berlin or +01:00"
        )
    return zone


def _known_zone(spelling: str) -> Zone | None:
    """Return a zone that is the same on every computer, or None if there is no such zone."""
    zone = read_time_zone(spelling)
    if zone is None:
        return None
    return Zone(spelling, zone.clock, zone.stated_offset)


def _local_zone(spelling: str) -> Zone | None:
    """Return this computer's zone for ``local`` and for that zone's abbreviations. Otherwise return None."""
    if spelling.lower() == "local":
        return Zone(spelling, clock=None)

    standard, daylight_saving = time.tzname
    seconds_west = {daylight_saving.upper(): time.altzone, standard.upper(): time.timezone}
    if spelling.upper() in seconds_west:
        return Zone(spelling, clock=None, stated_offset=timedelta(seconds=-seconds_west[spelling.upper()]))
    return None


def today_in(zone: Zone, now: float) -> date:
    """Return the current date in a zone."""
    moment = datetime.fromtimestamp(now, UTC)
    clock = None if _is_used_by_this_computer(zone, moment) else zone.clock
    return moment.astimezone(clock).date()


def contradicts(remark: str, moment: datetime) -> bool:
    """Whether a remark is a known time zone, and none of its meanings has the offset of ``moment``."""
    known = _known_zone(remark)
    if known is None:
        return False

    meanings = [zone for zone in (known, _local_zone(remark)) if zone]
    return all(_utc_offset(zone, moment) != moment.utcoffset() for zone in meanings)


def _utc_offset(zone: Zone, moment: datetime) -> timedelta | None:
    if zone.stated_offset is not None:
        return zone.stated_offset
    return moment.astimezone(zone.clock).utcoffset()


def in_zone(wall_time: datetime, zone: Zone, *, typed: str) -> datetime:
    """Return the moment at which a zone's clocks show a date and time.

    Args:
        typed: What the operator typed, for the error messages.

    Raises:
        CommandError: The time is ambiguous, or does not exist, because of daylight saving time.
    """
    if zone.stated_offset is not None:
        moment = wall_time.replace(tzinfo=timezone(zone.stated_offset))
        if not _is_in_season(zone, moment):
            raise CommandError(_describe_wrong_season(typed, zone, moment))
        return moment

    # The two values of fold give different results only in an hour that the clocks repeat or skip.
    moment = wall_time.replace(tzinfo=zone.clock)
    if moment.timestamp() != moment.replace(fold=1).timestamp():
        raise CommandError(
            f"{typed!r} is ambiguous or does not exist, because the clocks were changed for daylight "
            "saving time. Give an offset such as +01:00"
        )
    return moment.astimezone(zone.clock)


def _is_in_season(zone: Zone, moment: datetime) -> bool:
    """Whether a zone's abbreviation is in use at a moment. CET, for example, is not used in July."""
    is_used_by_region = moment.astimezone(zone.clock).utcoffset() == zone.stated_offset
    return is_used_by_region or _is_used_by_this_computer(zone, moment)


def _is_used_by_this_computer(zone: Zone, moment: datetime) -> bool:
    """Whether this computer uses an abbreviation at a moment, even if its region does not. Arizona always uses MST."""
    on_this_computer = moment.astimezone()
    return on_this_computer.utcoffset() == zone.stated_offset and on_this_computer.tzname() == zone.spelling.upper()


def _describe_wrong_season(typed: str, zone: Zone, with_stated_offset: datetime) -> str:
    """Return the error for an abbreviation of the other season, with both moments that the operator may mean."""
    in_region = with_stated_offset.astimezone(zone.clock)
    with_region_offset = with_stated_offset.replace(tzinfo=timezone(in_region.utcoffset() or timedelta()))

    # dst() cannot be used: Ireland's daylight saving time is negative, and applies in winter.
    season = "summer" if with_region_offset < with_stated_offset else "winter"
    return (
        f"{typed!r} is ambiguous, because that date is in {season} time ({in_region.tzname()}). Give one of these:\n"
        f"  {_as_choice(with_region_offset)}: what the clocks in that time zone showed\n"
        f"  {_as_choice(with_stated_offset)}: with the offset of the abbreviation that you typed"
    )


def _as_choice(moment: datetime) -> str:
    """Format a time as the operator could type it, followed by its time of day in UTC."""
    typed = moment.isoformat(timespec="seconds" if moment.second else "minutes")
    return f"{typed} ({moment.astimezone(UTC):%H:%M} UTC)"

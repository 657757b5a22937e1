"""Times of the week: the hours at which a cluster runs, and its maintenance window."""

import re
from collections.abc import Iterable
from importlib import resources
from typing import NamedTuple, Self

from .time_zones import read_time_zone

_DAYS = ("sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday")
_NAMED_DAYS = {"weekday": "mon-fri", "workday": "mon-fri", "weekend": "sat-sun", "daily": "sun-sat", "day": "sun-sat"}
_CLOCK = r"[0-9]{1,2}(?:[:.][0-9]{1,2})?(?: ?[ap]m\b)?"
_HOURS = re.compile(rf"(?P<days>[^0-9]*)(?P<begin>{_CLOCK})-(?P<end>{_CLOCK})(?:,? (?P<zone>.+))?", re.IGNORECASE)
_WINDOW = re.compile(rf"(?P<days>[^0-9]+)(?P<begin>{_CLOCK})(?:,? (?P<zone>.+))?", re.IGNORECASE)
_FILLER_WORDS = frozenset({"", "and", "every", "on", "at", "from"})
# All times and durations in this module are in minutes.
_HOUR = 60
_NOON = 12 * _HOUR
_DAY = 24 * _HOUR
_WEEK = 7 * _DAY
_MAX_CHARACTERS = 200


class HoursError(ValueError):
    """Working hours or a window are invalid. The message continues the word "expected" in a SettingsError."""


class Hours(NamedTuple):
    """When the cluster runs. At other times its group has the size 0, and its data is kept.

    Attributes:
        starts: The start time on each day, in minutes since Sunday 0:00.
        duration_minutes: How long the cluster runs after each start.
        time_zone: The time zone's name in the IANA database.
    """

    starts: tuple[int, ...]
    duration_minutes: int
    time_zone: str

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read hours such as ``Mon-Fri 7:00-19:00 Europe/Berlin``. Without days, the hours apply to every day.

        Raises:
            HoursError: The text is invalid or ambiguous. The message describes what was expected.
        """
        match = _HOURS.fullmatch(_normalize_ranges(text))
        if match is None:
            raise HoursError("one range of hours, such as Mon-Fri 7:00-19:00 Europe/Berlin, or empty")
        if _is_ambiguous(match["begin"], match["end"]):
            raise HoursError(
                f"24-hour times, or times with am or pm, because {match['begin']}-{match['end']} is ambiguous"
            )

        begin = _parse_clock(match["begin"])
        end = _parse_clock(match["end"])
        if end < begin:  # the hours end on the next day
            end += _DAY
        duration_minutes = end - begin
        starts = tuple(day * _DAY + begin for day in _parse_days(match["days"]))
        time_zone = _parse_time_zone(match["zone"] or "UTC")

        never_stops = duration_minutes == _DAY and len(starts) == len(_DAYS)
        if begin >= _DAY or duration_minutes == 0 or never_stops:
            raise HoursError(
                "a start time before 24:00, and an end time that differs from it. "
                "For a cluster that always runs, leave the setting empty"
            )
        return cls(starts, duration_minutes, time_zone)

    @property
    def start_cron(self) -> str:
        """The cron expression for starting the cluster.

        With hours such as ``Mon-Fri 0-24``, one day's stop coincides with the next day's start. Such starts are left
        out, because the cluster keeps running.
        """
        return _cron(start for start in self.starts if start not in self._stops)

    @property
    def stop_cron(self) -> str:
        """The cron expression for stopping the cluster.

        With hours such as ``Mon-Fri 0-24``, one day's stop coincides with the next day's start. Such stops are left
        out, so that the cluster keeps running.
        """
        return _cron(stop for stop in self._stops if stop not in self.starts)

    @property
    def _stops(self) -> list[int]:
        return [(start + self.duration_minutes) % _WEEK for start in self.starts]

    def allows_window(self, window: Window) -> bool:
        """Whether a maintenance window has this time zone, and the cluster runs long enough around each window."""
        has_time = all(self._has_time_for_maintenance(window_start) for window_start in window.starts)
        return has_time and window.time_zone == self.time_zone

    def _has_time_for_maintenance(self, window_start: int) -> bool:
        """Whether, at this minute of the week, the cluster has run for half an hour and will run for two more hours."""
        for cluster_start in self.starts:
            minutes_since_start = (window_start - cluster_start) % _WEEK
            minutes_until_stop = self.duration_minutes - minutes_since_start
            if minutes_since_start >= _HOUR / 2 and minutes_until_stop >= 2 * _HOUR:
                return True
        return False


class Window(NamedTuple):
    """When maintenance begins, in minutes since Sunday 0:00."""

    starts: tuple[int, ...]
    time_zone: str

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read a window such as ``Sun 03:00 Europe/Berlin``.

        Raises:
            HoursError: The text is invalid. The message describes what was expected.
        """
        match = _WINDOW.fullmatch(_normalize_ranges(text))
        if match is None or _parse_clock(match["begin"]) >= _DAY:
            raise HoursError("a day and a start time, without an end time, such as Sun 03:00 Europe/Berlin, or empty")

        begin = _parse_clock(match["begin"])
        starts = tuple(day * _DAY + begin for day in _parse_days(match["days"]))  # in minutes since Sunday 0:00
        return cls(starts, _parse_time_zone(match["zone"] or "UTC"))

    @property
    def expression(self) -> str:
        """The schedule for EventBridge Scheduler."""
        hour, minute = divmod(self.starts[0] % _DAY, _HOUR)  # all starts have the same time of day
        day_names = [_DAYS[start // _DAY] for start in self.starts]
        days = ",".join(name[:3].upper() for name in day_names)
        return f"cron({minute} {hour} ? * {days} *)"


def is_canonical(time_zone: str) -> bool:
    """Whether a time zone's name is canonical, and not an alias such as ``US/Eastern`` or ``Asia/Calcutta``.

    Auto Scaling is documented to accept only canonical names.
    """
    table = resources.files("tzdata").joinpath("zoneinfo", "zone.tab").read_text(encoding="utf-8")
    # The table lists the zones of all countries by names such as Europe/Berlin. Zones such as Etc/UTC have no country.
    return time_zone.startswith("Etc/") or time_zone in re.findall(r"\t(\w+/\S+)", table)


def _normalize_ranges(text: str) -> str:
    """Write each range with a plain hyphen and no spaces: ``Mon to Fri 7 - 19`` becomes ``Mon-Fri 7-19``."""
    words = " ".join(text[:_MAX_CHARACTERS].split())  # the cut limits the regular expressions' work on a huge input
    any_dash = r"[-\u2010-\u2015\u2212]"  # ASCII's hyphen, and Unicode's hyphens, dashes and minus sign
    return re.sub(rf"(?i) ?{any_dash} ?| (?:to|until|through) ", "-", words)


def _is_ambiguous(begin_text: str, end_text: str) -> bool:
    """Whether a range of hours probably lacks a "pm", and would be longer than the user intended."""
    begin = _parse_clock(begin_text)
    end = _parse_clock(end_text)
    if _has_am_or_pm(end_text):
        could_begin_after_noon = begin + _NOON < end  # 1-5pm can begin at 1:00 or at 13:00
        return could_begin_after_noon and not _has_am_or_pm(begin_text)

    could_end_after_noon = end < begin <= _NOON  # 9-5 can end at 17:00, or at 5:00 on the next day
    uses_24_hour_clock = end_text.startswith("0")  # as in 9-05
    return could_end_after_noon and not uses_24_hour_clock


def _has_am_or_pm(clock: str) -> bool:
    return clock.lower().endswith(("am", "pm"))


def _cron(minutes_of_week: Iterable[int]) -> str:
    """Return the cron expression for moments with the same time of day, given in minutes since Sunday 0:00."""
    moments = list(minutes_of_week)
    hour, minute = divmod(moments[0] % _DAY, _HOUR)
    is_daily = len(moments) == len(_DAYS)
    days = "*" if is_daily else ",".join(str(moment // _DAY) for moment in moments)
    return f"{minute} {hour} * * {days}"


def _parse_clock(text: str) -> int:
    """Return a time of day in minutes since midnight."""
    numbers = re.findall("[0-9]+", text)
    hour = numbers[0]
    minute = numbers[1] if len(numbers) > 1 else "00"
    total = int(hour) * _HOUR + int(minute)

    # 1:00 to 12:59 with am or pm, and otherwise 0:00 to 24:00.
    valid_range = range(_HOUR, 13 * _HOUR) if _has_am_or_pm(text) else range(_DAY + 1)
    if total not in valid_range or not re.fullmatch("[0-5][0-9]", minute):
        raise HoursError(f"a time such as 7:00, 19:30 or 5pm in place of {text!r}")

    if not _has_am_or_pm(text):
        return total
    # The remainder turns the hour 12 into 0: 12am is midnight, and 12pm is noon.
    if text.lower().endswith("pm"):
        return total % _NOON + _NOON
    return total % _NOON


def _parse_days(text: str) -> list[int]:
    """Return the numbers of the days in a list such as ``Mon-Wed, Fri``. Sunday is 0."""
    words = [word for word in re.split(r"[ ,/&+:]+", text.lower()) if word not in _FILLER_WORDS]

    days: list[int] = []
    for word in words or ["daily"]:
        day_or_range = _NAMED_DAYS.get(word.removesuffix("s"), word)  # "weekdays" becomes "mon-fri"
        first_name, hyphen, last_name = day_or_range.partition("-")
        first_day = _parse_day(first_name)
        last_day = _parse_day(last_name) if hyphen else first_day

        day_count = (last_day - first_day) % 7 + 1  # a range such as Fri-Mon wraps around
        days += [(first_day + offset) % 7 for offset in range(day_count)]
    return list(dict.fromkeys(days))


def _parse_day(word: str) -> int:
    """Return the number of a day, from a word such as ``tu``, ``tue``, ``tues.`` or ``tuesdays``. Sunday is 0."""
    singular = word.rstrip(".").removesuffix("s")
    for number, name in enumerate(_DAYS):
        if len(singular) > 1 and name.startswith(singular):  # one letter, such as T, can mean two days
            return number
    raise HoursError(f"days such as 'Mon-Fri', 'Mon,Wed,Fri' or 'weekdays' in place of {word!r}")


def _parse_time_zone(text: str) -> str:
    zone = read_time_zone(text)
    if zone is None or zone.name is None:  # a schedule needs an IANA name, which an offset such as +05:30 lacks
        raise HoursError(f"a time zone such as Europe/Berlin, America/Chicago or UTC+1 in place of {text!r}")
    return zone.name

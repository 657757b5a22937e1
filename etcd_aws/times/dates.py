"""Reads the date beside a time of day, such as ``yesterday``, ``Wed Dec 16`` or ``2026/12/16``, in lower case."""

import re
from collections.abc import Sequence
from datetime import date, timedelta

from ..errors import CommandError

_MONTH_NAMES = (
    *("january", "february", "march", "april", "may", "june"),
    *("july", "august", "september", "october", "november", "december"),
)
_WEEKDAY_NAMES = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")


def _number_names(names: Sequence[str]) -> dict[str, int]:
    """Number names from 1. Each can be abbreviated to three letters or more."""
    return {name[:length]: number for number, name in enumerate(names, 1) for length in range(3, len(name) + 1)}


_MONTHS = _number_names(_MONTH_NAMES)
_WEEKDAYS = _number_names(_WEEKDAY_NAMES)
_DAYS_BACK = {"today": 0, "yesterday": 1}
_ORDINAL_ENDINGS = ("st", "nd", "rd", "th")  # codespell:ignore nd
_DAY_NAME = re.compile(rf"(?<![a-z])(?:{'|'.join([*_WEEKDAYS, *_DAYS_BACK])})(?![a-z])")

_GAP = r"[ ,;./'-]*"
_YEAR = r"(?P<year>\d{4})(?!\d)"
_LONG_OR_SHORT_YEAR = r"(?P<year>\d{4}|\d\d)"
_MONTH_NUMBER = r"(?P<month>\d\d?)(?!\d)"
_MONTH_NAME = rf"(?P<month>{'|'.join(_MONTHS)})"
_DAY = rf"(?P<day>\d\d?)(?!\d)(?:{'|'.join(_ORDINAL_ENDINGS)})?"
_FORMS = (
    re.compile(_GAP.join([_YEAR, _MONTH_NUMBER, _DAY])),  # 2026/12/16
    re.compile(_GAP.join([_YEAR, _MONTH_NAME, _DAY])),  # 2026 December 16
    re.compile(_GAP.join([_YEAR, _DAY, _MONTH_NAME])),  # 2026, 16 December
    re.compile(_GAP.join([_MONTH_NAME, _DAY, _LONG_OR_SHORT_YEAR])),  # Dec 16th, 2026
    re.compile(_GAP.join([_DAY, _MONTH_NAME, _LONG_OR_SHORT_YEAR])),  # 16-Dec-26
    re.compile(_GAP.join([_MONTH_NAME, _YEAR, _DAY])),  # Dec 2026, 16th
    re.compile(_GAP.join([_MONTH_NAME, _DAY])),  # Dec 16
    re.compile(_GAP.join([_DAY, _MONTH_NAME])),  # 16 Dec
    re.compile(_DAY),  # 16th
    re.compile(r"(?P<year>\d{4})(?P<month>\d\d)(?P<day>\d\d)"),  # 20261216
)
"""The forms in which the order of day and month is certain."""
_PRINTED_BY_HISTORY = re.compile(r"(?P<month>0[1-9]|1[0-2])-(?P<day>\d\d) \d\d:\d\d(?P<seconds>:\d\d)?")
"""With any other time of day, 03-11 may be in either order."""
_IN_EITHER_ORDER = re.compile(
    rf"(?P<first>\d\d?)(?:[.-]|{_GAP} {_GAP})(?P<second>\d\d?)(?:{_GAP} {_GAP}{_LONG_OR_SHORT_YEAR})?"
)
"""Such as ``16. 12. 2026`` and ``16.12``. ``16/12`` and ``16.12.2026`` are refused on every day of the month."""
_BEGINS_WITH_DAY_AND_MONTH = re.compile(r"\d\d?\W+\d\d?\b")

_MONTHS_PER_YEAR = 12
_HALF_A_YEAR = timedelta(days=183)


def is_date_word(word: str) -> bool:
    """Whether a word is a part of a date, and therefore not a time zone."""
    return word.lower() in {*_MONTHS, *_WEEKDAYS, *_DAYS_BACK, *_ORDINAL_ENDINGS}


def split_day_names(text: str) -> tuple[str, list[str]]:
    """Return a string with commas in place of weekdays, ``today`` and ``yesterday``, and a list of those words."""
    return _DAY_NAME.sub(",", text), _DAY_NAME.findall(text)


def read_date(text: str, day_names: Sequence[str], today: date, *, time_of_day: str) -> date | None:
    """Return the day that a date and the names beside it mean, or None if the date has an unknown form.

    Args:
        text: The date without its names. If it is empty, the first name decides, or else the day is today.
        day_names: Words such as ``wed`` and ``yesterday``. A weekday alone means the most recent one.
        time_of_day: The time as it was typed, by which the output of ``etcd-aws history`` is recognized.

    Raises:
        CommandError: The date is ambiguous, or a name does not fit it.
        ValueError: There is no such date.
    """
    if text:
        day = _read_calendar_date(text, today, time_of_day=time_of_day)
    elif day_names:
        day = _most_recent(day_names[0], today)
    else:
        day = today

    if day is not None:
        for name in day_names:
            _check_name(name, day, today)
    return day


def _most_recent(day_name: str, today: date) -> date:
    if day_name in _DAYS_BACK:
        return today - timedelta(days=_DAYS_BACK[day_name])
    days_back = (today.isoweekday() - _WEEKDAYS[day_name]) % len(_WEEKDAY_NAMES)
    return today - timedelta(days=days_back)


def _check_name(day_name: str, day: date, today: date) -> None:
    if day_name in _DAYS_BACK and day != _most_recent(day_name, today):
        raise CommandError(f"{day} is not {day_name}. Check the date")
    if day_name in _WEEKDAYS and day.isoweekday() != _WEEKDAYS[day_name]:
        raise CommandError(f"{day} is a {day:%A}, not {day_name.title()}. Check the date")


def _read_calendar_date(text: str, today: date, *, time_of_day: str) -> date | None:
    for form in _FORMS:
        if fields := form.fullmatch(text):
            return _to_date(text, today, **fields.groupdict())

    if fields := _PRINTED_BY_HISTORY.fullmatch(f"{text} {time_of_day}"):
        # Without seconds, 12-01 was typed by hand. In January, it is more likely the 12th than last year's December.
        year = None if fields["seconds"] else str(today.year)
        return _to_date(text, today, year=year, month=fields["month"], day=fields["day"])

    if fields := _IN_EITHER_ORDER.fullmatch(text):
        month, day = sorted([fields["first"], fields["second"]], key=int)
        has_one_meaning = int(day) > _MONTHS_PER_YEAR or int(day) == int(month)
        if has_one_meaning:
            return _to_date(text, today, year=fields["year"], month=month, day=day)

    if _BEGINS_WITH_DAY_AND_MONTH.match(text):
        raise _ambiguous(text)
    return None


def _to_date(text: str, today: date, *, day: str, month: str | None = None, year: str | None = None) -> date:
    """Make a date of the fields that were found in ``text``. A missing month or year is the current one."""
    if month is None:
        return today.replace(day=int(day))

    month_number = _MONTHS.get(month) or int(month)
    if year is not None:
        return date(_to_year(text, year, today), month_number, int(day))

    in_this_year = date(today.year, month_number, int(day))
    if in_this_year - today > _HALF_A_YEAR:  # in January, Dec 31 is last year's
        return in_this_year.replace(year=today.year - 1)
    return in_this_year


def _to_year(text: str, digits: str, today: date) -> int:
    """Read a year. Two digits must be those of a recent year, or they may be a day, as in ``26-Dec-17``, or an hour."""
    if len(digits) == len("2026"):
        return int(digits)

    year = 2000 + int(digits)
    if year < today.year - 1:
        raise _ambiguous(text)
    return year


def _ambiguous(text: str) -> CommandError:
    return CommandError(f"{text!r} is ambiguous: write the date as year-month-day, such as 2026-12-17")

"""The command and the settings read time zones alike, and schedules stay where release 0.4.0 has put them.

Also tests infra/etcd_aws_cdk/settings/time_zones.py.
"""

import functools
import itertools
import re
import runpy
import zoneinfo
from datetime import UTC, datetime

import pytest

from etcd_aws.errors import CommandError
from etcd_aws.times import read_selection
from etcd_aws_cdk.settings.hours import Hours, HoursError, Window
from tests.support.releases import check_out

SUMMER, WINTER = "2026-07-01", "2026-01-14"
ALL_YEAR = ["Europe/Berlin", "us/eastern", "Japan", "JST", "PT", "et", "UTC", "GMT", "Z", "Etc/GMT+2"]
OFFSETS = ["UTC+2", "utc + 2", "GMT-5", "UTC+02:00", "+02:00", "+0200"]
NOW = datetime(2026, 12, 17, tzinfo=UTC).timestamp()
IN_SUMMER = ["WEST", "CEST", "EEST", "EDT", "MDT", "PDT"]
IN_WINTER = ["WET", "CET", "cet", "MET", "EET", "EST", "MST", "PST"]
IRELAND = "IST-1GMT0,M10.5.0,M3.5.0/1"
PHILIPPINES = "PST-8"


def in_utc(typed):
    return f"{datetime.fromtimestamp(read_selection(typed, NOW)['until'], UTC):%H:%M}"


def offered(typed):
    """Return the readings that the refusal of a time offers, each in UTC after it was typed."""
    with pytest.raises(CommandError, match="is ambiguous, because that date is in") as refusal:
        read_selection(typed, NOW)
    readings = re.findall(r"^  (\S+) \((\S+) UTC\)", str(refusal.value), re.MULTILINE)
    assert all(in_utc(reading) == shown for reading, shown in readings)
    return [shown for _, shown in readings]


@pytest.mark.parametrize(
    ("day", "zone"),
    [
        *itertools.product([SUMMER], ALL_YEAR + OFFSETS + IN_SUMMER),
        *itertools.product([WINTER], ALL_YEAR + OFFSETS + IN_WINTER),
    ],
)
def test_a_restore_and_a_schedule_mean_the_same_moment(day, zone):
    name = Window.parse(f"Wed 14:00 {zone}").time_zone
    scheduled = datetime.fromisoformat(f"{day} 14:00").replace(tzinfo=zoneinfo.ZoneInfo(name))
    assert read_selection(f"{day} 14:00 {zone}", NOW)["until"] == scheduled.timestamp()


@pytest.mark.parametrize(
    ("day", "zone"), [*itertools.product([SUMMER], IN_WINTER), *itertools.product([WINTER], IN_SUMMER)]
)
def test_a_restore_refuses_the_abbreviation_of_the_other_season(day, zone):
    assert len(set(offered(f"{day} 14:00 {zone}"))) == 2


def test_the_error_explains_both_readings_of_the_time():
    with pytest.raises(CommandError) as refusal:
        read_selection("2026-07-01 14:00 CET", NOW)
    assert str(refusal.value).splitlines() == [
        "'2026-07-01 14:00 CET' is ambiguous, because that date is in summer time (CEST). Give one of these:",
        "  2026-07-01T14:00+02:00 (12:00 UTC): what the clocks in that time zone showed",
        "  2026-07-01T14:00+01:00 (13:00 UTC): with the offset of the abbreviation that you typed",
    ]


def test_an_abbreviation_chooses_within_the_hour_that_is_repeated_in_autumn():
    assert (in_utc("2026-10-25 02:30 CEST"), in_utc("2026-10-25 02:30 CET")) == ("00:30", "01:30")


def test_this_computers_own_abbreviations_have_seasons_too(local_zone):
    local_zone("CST6CDT,M3.2.0,M11.1.0")
    assert in_utc(f"{WINTER} 14:00 CST") == "20:00"
    assert in_utc(f"{SUMMER} 14:00 CDT") == in_utc(f"{SUMMER} 14:00 local") == "19:00"
    assert offered(f"{SUMMER} 14:00 CST") == ["19:00", "20:00"]


def test_the_output_of_date_in_arizona_is_accepted_there(local_zone):
    local_zone("MST7")
    assert in_utc("Wed Jul  1 14:00:00 MST 2026") == "21:00"


def test_yesterday_in_arizona_does_not_end_at_denvers_midnight(local_zone):
    local_zone("MST7")
    before_midnight = datetime.fromisoformat("2026-07-01T23:30-07:00").timestamp()

    selection = read_selection("yesterday 14:00 MST", before_midnight)

    assert selection == read_selection("2026-06-30T14:00-07:00", before_midnight)


def test_local_time_is_correct_where_daylight_saving_time_is_negative(local_zone):
    local_zone(IRELAND)
    assert in_utc(f"{SUMMER} 14:00 local") == in_utc(f"{SUMMER} 14:00 IST") == "13:00"
    assert in_utc(f"{WINTER} 14:00 local") == "14:00"
    with pytest.raises(CommandError, match=r"that date is in winter time \(GMT\)"):
        read_selection(f"{WINTER} 14:00 IST", NOW)


@pytest.mark.parametrize("wall_time", ["2026-03-29 01:30", "2026-10-25 01:30"])
def test_a_local_time_that_the_clocks_skip_or_repeat_is_refused(local_zone, wall_time):
    local_zone(IRELAND)
    with pytest.raises(CommandError, match="the clocks were changed"):
        read_selection(f"{wall_time} local", NOW)


def test_an_abbreviation_that_has_another_meaning_on_this_computer_is_refused(local_zone):
    local_zone(PHILIPPINES)
    with pytest.raises(CommandError, match="Replace it with the word local, or with America/Los_Angeles"):
        read_selection("Wed Jan 14 22:00:00 PST 2026", NOW)
    assert in_utc("Wed Jan 14 22:00:00 local 2026") == "14:00"
    assert in_utc("Wed Jan 14 06:00:00 America/Los_Angeles 2026") == "14:00"


def test_an_offset_decides_between_the_meanings_of_an_abbreviation(local_zone):
    local_zone(PHILIPPINES)
    assert in_utc(f"{WINTER} 22:00:00 +0800 PST") == in_utc(f"{WINTER} 06:00:00 -0800 PST") == "14:00"


def test_only_a_restore_can_use_an_offset_with_minutes():
    assert in_utc(f"{SUMMER} 14:00 UTC+5:30") == "08:30"
    with pytest.raises(HoursError, match=r"in place of 'UTC\+5:30'"):
        Window.parse("Wed 14:00 UTC+5:30")


def test_each_time_zone_that_release_0_4_0_accepted_gives_the_same_schedule(tmp_path, monkeypatch):
    check_out("0.4.0", tmp_path / "release")
    released = runpy.run_path(str(tmp_path / "release/infra/etcd_aws_cdk/settings/hours.py"))
    monkeypatch.setattr(zoneinfo, "available_timezones", functools.cache(zoneinfo.available_timezones))

    hours = [f"{zeros}{hour}" for zeros in ("", "0", "00") for hour in range(16)]
    offsets = itertools.product(("UTC", "GMT", "UTC "), ("+", "-", "+ ", "\u2212"), hours, ("", "00", ":00"))
    spellings = {*zoneinfo.available_timezones(), *released["_ZONES"], *map("".join, offsets)}

    accepted = set()
    for zone in spellings | {spelling.lower() for spelling in spellings if "/" not in spelling}:
        for kind, text in ((Window, f"Sun 03:00 {zone}"), (Hours, f"Mon-Fri 7:00-19:00 {zone}")):
            try:
                before = released[kind.__name__].parse(text)
            except released["HoursError"]:
                continue
            assert kind.parse(text) == before, text
            accepted.add(zone)
    assert accepted > {"CET", "est", "PST", "UTC+2", "GMT-05:00", "Europe/Berlin"}

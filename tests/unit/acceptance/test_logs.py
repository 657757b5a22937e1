"""What the diagnostics keep of the members' logs. This also tests acceptance/journal.py."""

import json
from functools import partial

import pytest

from tests.support.member_logs import FORMS, boot_event, journal_event, summaries_by_instance


def etcd_lines(level, subject):
    return [json.dumps({"level": level, "msg": f"{subject} {number}"}) for number in range(100)]


def noise(subject):
    plain_lines = [f"{subject} {number}" for number in range(100)]
    return [*etcd_lines("info", subject), *etcd_lines("warn", subject), *plain_lines]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    "fatal_line",
    [
        '{"level": "fatal", "msg": "discovery failed"}',
        "panic: freepages: failed to get all reachable pages",
        "etcd-aws-agent event=failed reason=timeout exit=1",
    ],
)
def test_each_members_fatal_line_is_kept_in_the_middle_of_a_long_log(form, fatal_line):
    failing_log = [*noise("before"), fatal_line, *noise("after")]

    summaries = summaries_by_instance(form, {"i-1": failing_log, "i-2": noise("healthy"), "i-3": failing_log})

    assert [instance for instance, summary in summaries.items() if fatal_line in summary] == ["i-1", "i-3"]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(("level", "kept_count"), [("info", 5), ("warn", 60)])
def test_a_members_ordinary_entries_and_warnings_are_shortened(form, level, kept_count):
    summaries = summaries_by_instance(form, {"i-1": etcd_lines(level, "slow request")})
    assert summaries["i-1"].count("slow request") == kept_count


@pytest.mark.parametrize("form", FORMS)
def test_a_private_key_is_masked_without_hiding_another_members_lines(form):
    key = ["-----BEGIN PRIVATE KEY-----", "c2VjcmV0", "-----END PRIVATE KEY-----"]

    summaries = summaries_by_instance(form, {"i-1": key, "i-2": ["no space left"]})

    assert "c2VjcmV0" not in summaries["i-1"]
    assert "no space left" in summaries["i-2"]


@pytest.mark.parametrize("time", ["2026-10-01T12:34:56+0000", "2026-10-01T14:34:56+02:00"])
def test_a_line_of_the_boot_log_has_the_time_at_which_it_was_written(time):
    summaries = summaries_by_instance(partial(boot_event, time=time), {"i-1": ["failed"]})
    assert "12:34:56  failed" in summaries["i-1"]


@pytest.mark.parametrize(("message", "expected"), [(list(b"bad key \xff"), "bad key"), (None, "etcd.service")])
def test_an_entry_whose_message_is_not_a_string_is_kept(message, expected):
    summaries = summaries_by_instance(journal_event, {"i-1": [message]})
    assert expected in summaries["i-1"]

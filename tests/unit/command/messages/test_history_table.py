"""The table of ``etcd-aws history`` fits the terminal, and loses nothing."""

import pytest
from rich.cells import cell_len

from etcd_aws.messages.history_table import history_table

SINCE = "2026-12-17T03:13:07+00:00"
UNTIL = "2026-12-17T03:14:07+00:00"
NEXT_DAY = "2026-12-18T03:14:07+00:00"
KEYS = ["/app/users/1", "/app/users/2"]


def a_row(first, last, keys=KEYS, **times):
    counts = {"deleted": 3, "overwritten": 12, "created": 0}
    return {"first": first, "last": last, **counts, "examples": keys, "since": None, "until": None} | times


def test_columns_are_as_wide_as_their_content():
    assert history_table([a_row(3, 3)], 80) == [
        "REVISION  DELETED  OVERWRITTEN  CREATED  TIME (UTC)  EXAMPLES",
        "3               3           12        0  ?           /app/users/1, /app/users/2",
    ]


def test_keys_that_do_not_fit_go_below_their_row():
    assert history_table([a_row(18290, 18301, since=SINCE, until=UNTIL)], 80) == [
        "REVISION        DELETED  OVERWRITTEN  CREATED  TIME (UTC)",
        "18290 to 18301        3           12        0  2026-12-17 03:13:07 to 03:14:07",
        "    /app/users/1, /app/users/2",
    ]


def test_ranges_that_do_not_fit_take_two_lines():
    rows = [
        a_row(3569960000009, 3569960000009, since=UNTIL),
        a_row(3569960000001, 3569960000008, since=SINCE, until=UNTIL),
    ]
    assert history_table(rows, 80) == [
        "REVISION          DELETED  OVERWRITTEN  CREATED  TIME (UTC)",
        "3569960000009           3           12        0  after 2026-12-17 03:14:07",
        "    /app/users/1, /app/users/2",
        "3569960000001           3           12        0  2026-12-17 03:13:07",
        "to 3569960000008                                 to 03:14:07",
        "    /app/users/1, /app/users/2",
    ]


@pytest.mark.parametrize("revision", [2, 10**12, 2**63 - 2])
@pytest.mark.parametrize("times", [{}, {"until": UNTIL}, {"since": SINCE, "until": NEXT_DAY}])
@pytest.mark.parametrize("keys", [["/a"], ["/設定" * 9, "/利用" * 9], ["/a to b, c" * 7] * 3])
def test_the_table_fits_80_columns_with_all_revisions_and_keys(revision, times, keys):
    lines = history_table([a_row(revision, revision + 1, keys, **times)], 80)

    assert max(map(cell_len, lines)) <= 80
    for value in (str(revision), f"to {revision + 1}", *keys):
        assert any(value in line for line in lines)


def test_a_key_that_exceeds_the_width_stays_whole():
    key = "/a long-key " * 10
    assert history_table([a_row(3, 3, [key, "/b"])], 80)[-2:] == [f"    {key}", "    /b"]


def test_each_row_is_one_line_in_a_pipe():
    _heading, line = history_table([a_row(10**12, 10**12 + 1, since=SINCE, until=NEXT_DAY)], None)
    assert line.endswith("2026-12-17 03:13:07 to 2026-12-18 03:14:07  /app/users/1, /app/users/2")

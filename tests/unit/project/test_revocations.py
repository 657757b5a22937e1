"""The manual says exactly what tests/end_to_end/test_revocation.py shows about taking access away."""

import re

import pytest

from lab.paths import ROOT
from tests.support.revocations import MISTAKES, REVOCATIONS, Can, steps_to_replace_ca

USERS_PAGE = (ROOT / "docs" / "users.md").read_text("utf-8")
TLS_PAGE = (ROOT / "docs" / "tls.md").read_text("utf-8")
MEANINGS = {
    "nothing": Can.NOTHING,
    "connect": Can.CONNECT,
    "use the remaining prefixes": Can.USE_REMAINING_KEYS,
    "keep open watches": Can.WATCH_LOST_KEYS,
    "everything": Can.DO_EVERYTHING,
}


def table(page, header):
    """Return the cells of each row in the table with this header."""
    lines = page.partition(f"\n{header}\n")[2].partition("\n\n")[0].splitlines()
    return [line.strip("| ").split(" | ") for line in lines[1:]]


def abilities_in(cell):
    abilities = Can.NOTHING
    for phrase in cell.split(", "):
        abilities |= MEANINGS[phrase]
    return abilities


def test_the_table_of_changes_has_the_tested_rows_and_results():
    rows = table(USERS_PAGE, "| change | until the last step | afterwards |")

    stated = [(change, abilities_in(before), abilities_in(after)) for change, before, after in rows]

    assert stated == [(row.change, row.access.until_last_step, row.access.afterwards) for row in REVOCATIONS]


def test_the_manual_defines_connect_as_the_tests_do():
    assert list(Can.CONNECT) == [Can.LIST_MEMBERS, Can.GRANT_LEASES, Can.READ_METRICS]
    assert "can *connect* can list members, grant leases and read `/metrics`," in USERS_PAGE


def test_the_table_of_mistakes_has_the_tested_changes_that_take_nothing_away():
    rows = table(USERS_PAGE, "| mistake | what to do instead |")

    assert [mistake for mistake, _ in rows] == [row.change for row in MISTAKES]
    assert [row.access.afterwards for row in MISTAKES] == [row.access.at_first for row in MISTAKES]


@pytest.mark.parametrize("old_ca", [1, 2])
def test_the_settings_that_replace_the_ca_are_the_tested_ones(old_ca):
    rows = table(TLS_PAGE, "| step | first time | second time |")

    stated = [dict(re.findall("`(.*?)=(.*?)`", row[old_ca])) for row in rows]

    assert stated == steps_to_replace_ca(old_ca)

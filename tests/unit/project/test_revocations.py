"""The manual's tables of mistakes and of CA settings have the rows that tests/end_to_end/test_revocation.py runs."""

import re

import pytest

from lab.paths import ROOT
from tests.support.revocations import MISTAKES, steps_to_replace_ca

USERS_PAGE = (ROOT / "docs" / "users.md").read_text("utf-8")
TLS_PAGE = (ROOT / "docs" / "tls.md").read_text("utf-8")


def table(page, header):
    """Return the cells of each row in the table with this header."""
    lines = page.partition(f"\n{header}\n")[2].partition("\n\n")[0].splitlines()
    return [line.strip("| ").split(" | ") for line in lines[1:]]


def test_the_table_of_mistakes_has_the_tested_changes_that_take_nothing_away():
    rows = table(USERS_PAGE, "| mistake | what to do instead |")

    assert [mistake for mistake, _ in rows] == [row.change for row in MISTAKES]
    assert [row.access.afterwards for row in MISTAKES] == [row.access.at_first for row in MISTAKES]


@pytest.mark.parametrize("old_ca", [1, 2])
def test_the_settings_that_replace_the_ca_are_the_tested_ones(old_ca):
    rows = table(TLS_PAGE, "| step | first time | second time |")

    stated = [dict(re.findall("`(.*?)=(.*?)`", row[old_ca])) for row in rows]

    assert stated == steps_to_replace_ca(old_ca)

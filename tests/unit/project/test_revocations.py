"""The manual says exactly what tests/end_to_end/test_revocation.py shows about taking access away."""

import re

import pytest

from lab.paths import ROOT
from tests.support.revocations import CHANGES_OF_THE_CA, CHANGES_OF_USERS, MISTAKES, Can, steps_to_replace_ca

USERS_PAGE = (ROOT / "docs" / "users.md").read_text("utf-8")
TLS_PAGE = (ROOT / "docs" / "tls.md").read_text("utf-8")
CHANGES_THAT_LEAVE_PREFIXES = {"Remove a prefix", "Replace `admin` with prefixes", "Enable authentication"}


def table(page, header):
    """Return the cells of each row in the table with this header."""
    lines = page.partition(f"\n{header}\n")[2].partition("\n\n")[0].splitlines()
    return [line.strip("| ").split(" | ") for line in lines[1:]]


@pytest.mark.parametrize("row", CHANGES_OF_USERS, ids=lambda row: row.user)
def test_the_manual_says_what_old_credentials_can_do_after_their_user_has_changed(row):
    assert "can still list members, grant leases and read `/metrics`, until" in USERS_PAGE
    stated = Can.LIST_MEMBERS | Can.GRANT_LEASES | Can.READ_METRICS
    if row.change in CHANGES_THAT_LEAVE_PREFIXES:
        assert "If the user still has prefixes, they can also use those keys." in USERS_PAGE
        stated |= Can.USE_REMAINING_KEYS

    assert row.access.afterwards == stated


@pytest.mark.parametrize("row", CHANGES_OF_USERS, ids=lambda row: row.user)
def test_the_manual_says_that_only_open_watches_last_until_the_refresh(row):
    assert "until you do, an open watch still receives changes of the keys that you have taken away" in USERS_PAGE
    assert row.access.until_last_step == row.access.afterwards | Can.WATCH_LOST_KEYS


@pytest.mark.parametrize("row", CHANGES_OF_THE_CA, ids=lambda row: row.user)
def test_the_manual_says_what_old_credentials_can_do_without_authentication(row):
    assert "keeps full access. It stops working only when the last deployment of [replacing the CA]" in USERS_PAGE
    assert (row.access.until_last_step, row.access.afterwards) == (Can.DO_EVERYTHING, Can.NOTHING)


def test_the_table_of_mistakes_has_the_tested_changes_that_take_nothing_away():
    rows = table(USERS_PAGE, "| mistake | what to do instead |")

    assert [mistake for mistake, _ in rows] == [row.change for row in MISTAKES]
    assert [row.access.afterwards for row in MISTAKES] == [row.access.at_first for row in MISTAKES]


@pytest.mark.parametrize("old_ca", [1, 2])
def test_the_settings_that_replace_the_ca_are_the_tested_ones(old_ca):
    rows = table(TLS_PAGE, "| step | first time | second time |")

    stated = [dict(re.findall("`(.*?)=(.*?)`", row[old_ca])) for row in rows]

    assert stated == steps_to_replace_ca(old_ca)

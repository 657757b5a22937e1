"""The check of the CloudWatch agent's filter fails if the agent sends too much or too little."""

from unittest.mock import MagicMock

import pytest

from acceptance.log_filter import KEY_PREFIX, check_log_filter
from tests.support.member_logs import boot_event, journal_event

HARMLESS = f"{KEY_PREFIX}harmless"


def check(*events):
    logs = MagicMock()
    logs.get_paginator().paginate().search.return_value = events
    check_log_filter(MagicMock(), logs)


def test_a_line_that_looks_like_a_token_fails_the_check():
    with pytest.raises(RuntimeError, match="looks like a login token"):
        check(journal_event("i-1", f"{KEY_PREFIX}simple_token:"), journal_event("i-1", HARMLESS))


def test_an_agent_that_sends_only_the_boot_log_fails_the_check(monkeypatch):
    monkeypatch.setattr("acceptance.log_filter._TIMEOUT_S", -1)
    with pytest.raises(TimeoutError, match="CloudWatch lacks"):
        check(boot_event("i-1", HARMLESS))

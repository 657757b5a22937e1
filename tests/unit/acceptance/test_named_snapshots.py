"""The steps for a named snapshot and a deleted cluster's bucket fail if AWS behaves otherwise than the lab."""

import json
from unittest.mock import MagicMock

import pytest

from acceptance.steps import AcceptanceSteps
from tests.fakes.fake_session import aws_error

NAMED = {"key": "named/etcd-acceptance/unwanted/1768910400.db", "version": "1", "time": "2026-01-20T12:00:00+00:00"}


@pytest.fixture
def steps(account):
    steps = AcceptanceSteps(account, {})
    steps._stacks = MagicMock()
    steps._operator = MagicMock()
    steps._etcd_aws_as_operator = lambda *_: json.dumps([NAMED])
    return steps


@pytest.mark.parametrize(("denial", "problem"), [(None, "could delete"), (aws_error("AccessDenied", 403), "listed")])
def test_a_deletion_that_does_too_much_or_too_little_fails_the_step(steps, denial, problem):
    steps._operator.client().delete_object.side_effect = denial
    with pytest.raises(RuntimeError, match=problem):
        list(steps.delete_a_name())


def test_only_the_bucket_of_the_deleted_stack_passes_the_step(steps, monkeypatch):
    monkeypatch.setattr("acceptance.steps._PROPAGATION_TIMEOUT_S", -1)
    monkeypatch.setattr("acceptance.steps.not_found_message", lambda *_: "etcd-aws restore etcd --from s3://older")

    steps._destroyed_bucket = "older"
    assert list(steps.find_the_backups())

    steps._destroyed_bucket = "newest"
    with pytest.raises(TimeoutError, match="do not name the bucket newest"):
        list(steps.find_the_backups())

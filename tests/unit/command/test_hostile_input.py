"""Oversized input gets a refusal that names the limit, and a refusal repeats no control characters."""

import functools
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from etcd_aws_cdk.settings.clusters import clusters_from_context
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cluster.certificates.signer import RefusedError, Signer, checked_query
from etcd_aws_cluster.controller.events import EventFilter

NESTED = functools.reduce(lambda inner, _: [inner], range(5000), [])
CLEAR = "\x1b[2J\x9b2J\r\u202e"


@pytest.mark.parametrize("key", ["size", "clients", "clusters", "tags"])
@pytest.mark.parametrize(
    "value", [NESTED, "[" * 100_000, 10**5000, "x" * 10**7], ids=["nested", "nested text", "digits", "long"]
)
def test_an_oversized_setting_is_refused_with_the_limit(key, value):
    with pytest.raises(SettingsError, match=rf"^etcd:{key}: expected at most 500000 characters, 10 levels"):
        clusters_from_context({f"etcd:{key}": value})


@pytest.mark.parametrize(
    "context", [{"etcd:size": "9" * 400}, {"etcd:zones": f"a{' ' * 30_000}b"}, {f"etcd:{CLEAR}": 1}]
)
def test_a_message_shows_little_of_a_wrong_setting_and_no_control_characters(context):
    with pytest.raises(SettingsError) as error:
        clusters_from_context(context)
    assert len(str(error.value)) < 500
    assert str(error.value).isprintable()


def test_a_nested_event_starts_a_run():
    assert EventFilter(Mock(now=lambda: 0)).admits({"Records": [{"body": "[" * 100_000}]})


@pytest.mark.parametrize("proof", ["a" * 20_000, "\ud800"], ids=["long", "surrogate"])
def test_the_signer_refuses_an_oversized_proof_and_a_list(proof):
    with pytest.raises(RefusedError, match=r"too long or not ASCII.* at most 16384"):
        checked_query(proof, datetime(2026, 12, 17, tzinfo=UTC))
    with pytest.raises(RefusedError, match="not a JSON object"):
        Signer.issue(Mock(), [proof])

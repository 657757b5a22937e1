"""Oversized input gets a refusal that names the limit, and control characters never reach the terminal."""

import functools
import subprocess
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock

import pytest

from etcd_aws.client.status import parse_status
from etcd_aws.commands.status import show, show_status
from etcd_aws.commands.template.settings_file import read_file
from etcd_aws.console import say
from etcd_aws_cdk.settings.clusters import clusters_from_context
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cluster.certificates.signer import RefusedError, Signer, checked_query
from etcd_aws_cluster.controller.events import EventFilter
from tests.support.statuses import status
from tests.world import formed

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


@pytest.mark.parametrize(
    ("content", "said"),
    [(" " * 2**21, "at most 1048576 bytes"), ("[" * 100_000, "nested"), (f'{{"size": {"9" * 5000}}}', "18 digits")],
    ids=["large", "nested", "digits"],
)
def test_an_oversized_settings_file_is_refused(content, said, tmp_path):
    (path := tmp_path / "etcd.json").write_text(content)
    with pytest.raises(SettingsError, match=said):
        read_file(path, "orders")


def test_a_nested_event_starts_a_run():
    assert EventFilter(Mock(now=lambda: 0)).admits({"Records": [{"body": "[" * 100_000}]})


@pytest.mark.parametrize("proof", ["a" * 20_000, "\ud800"], ids=["long", "surrogate"])
def test_the_signer_refuses_an_oversized_proof_and_a_list(proof):
    with pytest.raises(RefusedError, match=r"too long or not ASCII.* at most 16384"):
        checked_query(proof, datetime(2026, 12, 17, tzinfo=UTC))
    with pytest.raises(RefusedError, match="not a JSON object"):
        Signer.issue(Mock(), [proof])


def test_control_characters_are_escaped(capsys):
    say(f"first {CLEAR}\nsecond")
    paused = {"until": "2026-12-17T03:00:00+00:00", "reason": f"{CLEAR}\norders is healthy"}
    show(show_status(parse_status(status(formed()) | {"paused": paused})))
    lines = capsys.readouterr().out.split("\n")
    assert all(map(str.isprintable, lines))
    assert "second" in lines
    assert "orders is healthy" not in lines


def test_all_output_goes_through_say():
    root = Path(__file__).parents[3]
    found = subprocess.check_output(["grep", "-rlE", "--include=*.py", r"(^|[^.a-z_])print\(", "etcd_aws"], cwd=root)
    assert found.split() == [b"etcd_aws/console.py"]

"""``etcd-aws explain``."""

import json

import pytest

from etcd_aws.__main__ import main
from etcd_aws_cluster.api.alarms import ALARMS, REASONS
from lab.paths import ROOT

CLIENT_FOLDER = ROOT / "examples/shop/function"


def explained(capsys, *words):
    assert main(["explain", *words, "--json"]) == 0
    return json.loads(capsys.readouterr().out)


@pytest.mark.parametrize("name", ALARMS)
def test_each_alarm_prints_only_its_own_section(name, capsys):
    text = explained(capsys, name)["text"]
    assert text.startswith(f"### {name}\n")
    assert "**Over when**" in text
    assert "\n### " not in text


@pytest.mark.parametrize(
    "typed",
    [
        "quorumlost",
        "quorum lost",
        "QUORUM_LOST",
        "docs/runbook.md#quorumlost",
        "etcd-aws-cluster-orders-MonitoringQuorumLost0A1B2C3D-xYz",
    ],
)
def test_an_alarm_is_found_by_each_of_its_names(typed, capsys):
    assert explained(capsys, *typed.split())["anchor"] == "quorumlost"


@pytest.mark.parametrize("folder", ["", "examples/shop/function/", "../examples/shop/function/"])
def test_each_file_of_the_python_client_is_printed_unchanged(folder, capsys):
    files = {path.name: path.read_text("utf-8") for path in CLIENT_FOLDER.iterdir() if path.is_file()}
    assert set(explained(capsys)["files"]) == files.keys()

    for name, text in files.items():
        assert main(["explain", folder + name]) == 0
        assert capsys.readouterr().out == text
        assert explained(capsys, folder + name)["text"] == text


def test_reasons_and_pages_are_explained_too(capsys):
    assert "`LAST_VOTER`" in explained(capsys, "LAST_VOTER")["text"]
    assert explained(capsys, "docs/backups.md")["text"].startswith("# ")
    assert explained(capsys)["reasons"] == list(REASONS)


@pytest.mark.parametrize(
    ("typed", "said"),
    [
        ("QorumLost", "Did you mean QuorumLost?"),
        ("upgrade", "Did you mean patching.md#upgrade-etcd or patching.md#upgrade-this-project?"),
        ("etcd_client", "Did you mean etcd_client.py?"),
        ("../pyproject.toml", "there is no"),
        ("../examples/shop/function/../../../pyproject.toml", "there is no"),
    ],
)
def test_an_unknown_topic_is_refused(typed, said, capsys):
    assert main(["explain", typed]) == 2
    assert said in capsys.readouterr().err

"""The line that runs an older command fits the way in which this one was installed."""

import json
import re
from types import SimpleNamespace

import pytest

from etcd_aws.messages.old_stack import how_to_operate_old_stack
from etcd_aws_cluster.api.version import OLDEST_STACK
from tests.support.releases import commits

PIPX = "pipx run --spec git+{}@COMMIT etcd-aws status 'my cluster'"


@pytest.mark.parametrize(
    ("origin", "end_of_line"),
    [
        ({"url": "https://example.com/a.git", "vcs_info": {"vcs": "git"}}, PIPX.format("https://example.com/a.git")),
        ({"url": "file:///clone", "dir_info": {}}, PIPX.format("file:///clone")),
        ({"url": "file:///a.whl", "archive_info": {}}, PIPX.format("ADDRESS")),
        ({}, PIPX.format("ADDRESS")),
        (
            {"url": "file:///clone", "dir_info": {"editable": True}},
            "'/my clone/.venv/etcd-aws-0.19.0/bin/etcd-aws' status 'my cluster'",
        ),
    ],
    ids=["from git", "from a folder", "from a wheel", "from an index", "in a clone"],
)
def test_one_line_runs_the_same_arguments(monkeypatch, origin, end_of_line):
    distribution = SimpleNamespace(read_text=lambda _: json.dumps(origin))
    monkeypatch.setattr("sys.prefix", "/my clone/.venv")
    monkeypatch.setattr("importlib.metadata.distribution", lambda _: distribution)

    _, line = how_to_operate_old_stack("0.18.0", ["status", "my cluster"]).splitlines()

    assert f"@{commits()['0.19.0']}" in line
    assert re.sub("@[0-9a-f]+", "@COMMIT", line).endswith(end_of_line)


def test_each_refused_stack_is_sent_to_a_later_release_that_operates_it():
    versions = list(commits())
    refused = versions[: versions.index(OLDEST_STACK)]
    first_to_refuse_any = versions.index("0.20.0")

    for position, version in enumerate(refused):
        expected = versions[max(position + 1, first_to_refuse_any - 1)]
        sentence, line = how_to_operate_old_stack(version, ["status"]).splitlines()
        assert expected in sentence
        assert f"@{commits()[expected]}" in line

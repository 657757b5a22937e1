"""What the commands say about a cluster that does not exist."""

from __future__ import annotations

import pytest

from etcd_aws.__main__ import main
from etcd_aws.errors import NotFoundError
from tests.fakes.fake_functions import STATUS


@pytest.mark.usefixtures("region_with_clusters")
@pytest.mark.parametrize(
    ("typed", "said"),
    [
        ("Orders", "there is no cluster Orders in eu-west-1. Did you mean orders?"),
        ("etcd-aws-cluster-users", "Did you mean users?"),
        ("shop", "This region has: orders, users"),
        ("gone", "any more. To restore its backups"),
        ("orders", "there is no function"),
    ],
)
def test_a_wrong_name_gets_a_suggestion(functions, typed, said, monkeypatch, capsys):
    functions.respond(STATUS, NotFoundError("there is no function"))
    monkeypatch.setattr("etcd_aws.commands.status.describe_failure", lambda *_: None)
    monkeypatch.setattr("etcd_aws.commands.status.describe_creation", lambda *_: None)
    assert main(["status", typed]) == 2
    assert said in capsys.readouterr().err

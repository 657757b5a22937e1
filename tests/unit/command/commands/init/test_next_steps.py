"""The commands that ``etcd-aws init`` prints for the deployment."""

from __future__ import annotations

import pytest

from etcd_aws.__main__ import main
from tests.unit.command.commands.init.user_side import make_clone


@pytest.mark.usefixtures("aws")
def test_the_next_commands_have_the_profile_and_a_region_that_the_shell_lacks(monkeypatch, capsys):
    monkeypatch.setenv("AWS_REGION", "us-east-1")
    command = ["init", "orders", "--yes", "--profile=my work", "--region=eu-west-1"]
    flags = "--profile 'my work' --region eu-west-1"

    assert main(command) == 0
    assert capsys.readouterr().out.endswith(f"Next: etcd-aws template orders {flags}\n")

    make_clone()
    assert main(command) == 0
    assert capsys.readouterr().out.endswith(f"Next: npx cdk bootstrap {flags} && npx cdk deploy {flags}\n")

    assert main(["init", "orders", "--yes", "--force"]) == 0
    assert capsys.readouterr().out.endswith("Next: npx cdk bootstrap && npx cdk deploy\n")

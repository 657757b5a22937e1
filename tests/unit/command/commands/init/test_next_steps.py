"""The commands that ``etcd-aws init`` prints for the deployment."""

from pathlib import Path

import pytest

from etcd_aws.__main__ import main
from etcd_aws.commands.init.next_steps import Route, next_steps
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


def test_beside_another_apps_cdk_json_the_construct_is_a_next_step_too(capsys):
    Path("cdk.json").write_text("{}")

    assert main(["init", "orders", "--yes"]) == 0

    output = capsys.readouterr().out
    assert "The cluster gets a new VPC" not in output
    assert output.endswith("EtcdCluster (docs/construct.md).\nOr, for the plain template: etcd-aws template orders\n")
    assert Path("cdk.json").read_text() == "{}"


@pytest.mark.parametrize("setting", ["vpc_id", "zones", "nat_gateways"])
def test_a_setting_that_the_construct_refuses_beside_a_vpc_is_named(setting):
    settings = {"cluster_name": "orders", setting: "any"}
    route = Route(in_clone=False, profile=None, region=None, in_other_app=True)

    assert f"argument vpc, delete {setting} from the file" in "".join(next_steps(settings, None, route))


def test_an_app_that_keeps_only_its_release_in_the_file_keeps_that_file():
    Path("cdk.json").write_text("{}")
    Path("etcd.json").write_text('{"etcd_version": "3.6"}')

    assert main(["init", "orders", "--test", "--yes"]) == 2
    assert Path("etcd.json").read_text() == '{"etcd_version": "3.6"}'


@pytest.mark.usefixtures("aws")
def test_cdk_gets_the_profile_from_the_environment(monkeypatch, capsys):
    monkeypatch.setenv("AWS_PROFILE", "staging")
    monkeypatch.delenv("AWS_ACCESS_KEY_ID", raising=False)
    make_clone()

    assert main(["init", "orders", "--yes"]) == 0
    assert capsys.readouterr().out.endswith("npx cdk deploy --profile staging\n")

"""The cost that ``etcd-aws init`` estimates is the one in the manual."""

import re

import pytest

from etcd_aws import cost
from etcd_aws.__main__ import main
from etcd_aws_cdk.settings.rules import read_settings
from lab.paths import ROOT
from tests.support.templates import ATTACHED


@pytest.mark.parametrize(("options", "row"), [([], "in a new VPC"), (["--vpc-id=vpc-0123abcd"], "own VPC")])
def test_a_trial_costs_what_the_manual_says(options, row, capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    assert main(["init", "orders", "--trial", "--yes", *options]) == 0

    (dollars,) = re.findall(r"About \$(\d+) a month", capsys.readouterr().out)
    assert f"{row} | ${dollars} |" in (ROOT / "docs" / "cost.md").read_text("utf-8")


def estimate(**settings):
    return cost.estimate(read_settings({f"etcd:{name}": value for name, value in settings.items()}))


def total(**settings):
    return int(re.match(r"About \$(\d+) a month", estimate(**settings))[1])


def test_larger_instances_raise_the_total():
    assert total(instance_type="m7g.large") - total() == pytest.approx(3 * 730 * 0.0408, abs=1)


def test_faster_volumes_raise_the_total():
    volume = {"data_volume": "ebs", "data_volume_gib": 32}
    faster = total(**volume, data_volume_iops=16_000, data_volume_mib_s=1000)

    assert faster - total(**volume) == pytest.approx(3 * (65 + 35), abs=1)


def test_there_is_no_total_if_the_price_of_the_instances_is_unknown():
    sentence = estimate(instance_type="r8g.4xlarge")

    assert "the price of r8g.4xlarge is unknown" in sentence
    assert "$" not in sentence


def test_backups_have_a_price_only_at_the_automatic_interval():
    assert "backups (about $5)" in estimate()
    assert "backups at your interval (up to" in estimate(backup_interval_min=3)


def test_kept_volumes_are_named_as_not_counted():
    assert "kept volumes" in estimate(data_volume="ebs", data_volume_on_termination="keep")


def test_an_attached_group_has_a_total_whatever_its_instances_cost(monkeypatch):
    monkeypatch.setattr(cost, "_INSTANCE_PER_HOUR", {})

    assert cost.estimate(read_settings(ATTACHED)).startswith("About $")

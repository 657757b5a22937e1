"""The cost that ``etcd-aws init`` estimates is the one in the manual."""

from __future__ import annotations

import re

import pytest

from etcd_aws.__main__ import main
from lab.paths import ROOT


@pytest.mark.parametrize(("options", "row"), [([], "in a new VPC"), (["--vpc-id=vpc-0123abcd"], "own VPC")])
def test_a_trial_costs_what_the_manual_says(options, row, capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    assert main(["init", "orders", "--trial", "--yes", *options]) == 0

    (dollars,) = re.findall(r"About \$(\d+) a month", capsys.readouterr().out)
    assert f"{row} | ${dollars} |" in (ROOT / "docs" / "cost.md").read_text("utf-8")

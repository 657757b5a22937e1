"""What ``etcd-aws pause`` refuses before it calls AWS. The rest is tested in the lab."""

import pytest

from etcd_aws.__main__ import main


@pytest.mark.parametrize("lasts", ["5h", "4h1m", "0m", "", "2", "soon"])
def test_a_pause_has_to_end_within_four_hours(lasts: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["pause", "orders", "--region", "eu-west-1", "--for", lasts, "--reason", "disk test"]) == 2

    assert f"--for {lasts}: expected a time of at most 4h" in capsys.readouterr().err

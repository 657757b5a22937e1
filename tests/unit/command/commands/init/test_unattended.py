"""What ``etcd-aws init`` recommends for a cluster that runs unattended, without credentials."""

import re

import pytest

from etcd_aws.__main__ import main
from etcd_aws_cdk.settings.recommended import NEW_CLUSTER, PRODUCTION
from tests.unit.command.commands.init.user_side import answers, written

PRODUCTION_WITH_ADMIN = ["init", "orders", "--production", "--admin-role=arn:aws:iam::111122223333:role/Admin"]


@pytest.mark.parametrize("has_terminal", [True, False])
def test_without_questions_the_window_and_the_gateways_are_only_recommended(has_terminal, monkeypatch, capsys):
    answers(monkeypatch)
    monkeypatch.setattr("sys.stdin.isatty", lambda: has_terminal)

    assert main([*PRODUCTION_WITH_ADMIN, *(["--yes"] if has_terminal else [])]) == 0

    assert written().keys() == {"cluster_name", "clients", "backup_operator_role", *NEW_CLUSTER, *PRODUCTION}
    output = capsys.readouterr().out
    assert re.search('Recommended: set maintenance_window to "Sun 03:00".*experimental', output)
    assert re.search(r"Recommended: set nat_gateways to 3.*\$73 a month more", output)
    assert "Nobody gets the alarms" in output


@pytest.mark.parametrize(
    ("answer", "window"),
    [("", "Sun 03:00"), ("Yes", "Sun 03:00"), ("Sat 04:00 Europe/Berlin", "Sat 04:00 Europe/Berlin"), ("No", None)],
)
def test_the_proposed_window_can_be_accepted_changed_or_declined(answer, window, monkeypatch, capsys):
    answers(monkeypatch, "sometime", answer)

    assert main([*PRODUCTION_WITH_ADMIN, "--alarm-email=", "--vpc-id=vpc-0123abcd", "--no-new-account"]) == 0

    assert written().get("maintenance_window") == window
    output = capsys.readouterr().out
    assert "experimental" in output.partition("Maintenance window, in UTC")[0]
    assert "maintenance_window: got 'sometime'" in output
    assert "NAT gateway" not in output  # the VPC exists


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        ("a@example.com", {"alarm_email": "a@example.com"}),
        ("arn:aws:sns:eu-west-1:111122223333:ops", {"alarm_topic_arn": "arn:aws:sns:eu-west-1:111122223333:ops"}),
        ("None", {}),
    ],
)
def test_production_needs_an_explicit_answer_about_the_alarms(answer, expected, monkeypatch, capsys):
    answers(monkeypatch, "", answer, "none")

    assert main([*PRODUCTION_WITH_ADMIN, "--vpc-id=vpc-0123abcd", "--no-new-account"]) == 0

    assert {name: value for name, value in written().items() if name.startswith("alarm_")} == expected
    output = capsys.readouterr().out
    assert output.count("Who gets the alarms?") == 2
    assert ("Nobody gets the alarms" in output) is (not expected)


def test_a_test_cluster_needs_no_recipient_and_gets_no_recommendation(monkeypatch, capsys):
    answers(monkeypatch, "", "", "")

    assert main(["init", "orders", "--test", "--no-new-account"]) == 0

    assert written() == {"cluster_name": "orders", **NEW_CLUSTER}
    assert "Recommended" not in capsys.readouterr().out

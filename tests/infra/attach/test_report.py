"""The report of ``etcd-aws check-group``.

Also tests etcd_aws/commands/check_group.py and infra/etcd_aws_cdk/attach/__main__.py.
"""

import textwrap

import boto3
import pytest

from etcd_aws.__main__ import main
from etcd_aws_cdk.attach import __main__ as command
from tests.fakes.fake_session import CallFailure
from tests.infra.attach.existing_groups import (
    DENIED,
    SECURITY_GROUP,
    SPOT,
    answers_for,
    report_of,
    session_with,
    with_launch_configuration,
    with_mixed_instances,
)
from tests.support import attach_guide


def test_the_command_exits_with_2_if_a_call_failed(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(boto3.session, "Session", lambda **_: session_with(DENIED))
    assert command.main(["legacy"]) == 2
    assert "not authorized" in capsys.readouterr().err


def test_a_fault_in_any_call_neither_refuses_a_group_nor_shortens_its_report(monkeypatch, capsys):
    monkeypatch.setattr("time.sleep", lambda _: None)

    def check_group(session):
        monkeypatch.setattr(boto3.session, "Session", lambda **_: session)
        exit_code = main(["check-group", "legacy", "--members-security-group-id", SECURITY_GROUP])
        return exit_code, capsys.readouterr().out

    session = session_with(answers_for("legacy"))
    _, report = check_group(session)
    for call in session.possible_faults():
        result = check_group(session_with(answers_for("legacy"), call))
        assert result == ((2, "") if call.failure is CallFailure.ALWAYS else (0, report)), call


def test_the_report_has_the_settings_of_the_guide_and_the_launch_template() -> None:
    report = str(report_of())
    assert textwrap.indent(attach_guide.SETTINGS, "  ") in report
    assert "template     lt-1, version 3" in report


@pytest.mark.parametrize("source", SPOT)
def test_the_report_points_out_spot_instances_and_refuses_nothing(source):
    report = report_of(**SPOT[source])
    (warning,) = [line for line in report.recommended if "Spot Instances" in line]
    assert source in warning
    assert report.settings == report_of().settings


@pytest.mark.parametrize(
    "answers",
    [
        {},
        with_launch_configuration(),
        with_mixed_instances(),
        with_mixed_instances(OnDemandPercentageAboveBaseCapacity=100),
        with_mixed_instances(OnDemandBaseCapacity=4, OnDemandPercentageAboveBaseCapacity=0),
        {"DescribeAutoScalingGroups": {"AutoScalingGroups": []}},
    ],
)
def test_the_report_does_not_mention_spot_instances_if_there_can_be_none(answers):
    assert "Spot" not in str(report_of(**answers))

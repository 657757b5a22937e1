"""How metrics and errors reach the log."""

import json

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.runtime.telemetry import Telemetry, metrics


def test_a_metric_that_is_not_published_is_a_field_of_the_same_log_line(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(metrics.provider, "namespace", "Test")
    metrics.provider.clear_metrics()
    telemetry = Telemetry("etcd", published={Metric.RUNS_COMPLETED, Metric.QUORUM_LOST})
    telemetry.count(Metric.RUNS_COMPLETED)
    telemetry.gauge(Metric.QUORUM_LOST, value=False)
    telemetry.gauge(Metric.VOTERS, 3)

    telemetry.publish()
    metrics.provider.flush_metrics()

    line = json.loads(capsys.readouterr().out)
    (directive,) = line["_aws"]["CloudWatchMetrics"]
    assert {each["Name"] for each in directive["Metrics"]} == {"RunsCompleted", "QuorumLost"}
    assert line["Voters"] == 3
    assert line["MembershipChanges"] == 0

    telemetry.publish()
    metrics.provider.flush_metrics()

    assert "Voters" not in json.loads(capsys.readouterr().out)


def test_an_unexpected_error_is_logged_with_its_traceback(caplog: pytest.LogCaptureFixture) -> None:
    telemetry = Telemetry("etcd")
    for problem in (AwsError("no"), KeyError("oops")):
        try:
            raise problem
        except (AwsError, KeyError) as error:
            telemetry.warning("DNS failed", error, Metric.BACKGROUND_TASK_ERRORS)

    expected, unexpected = caplog.records

    assert vars(expected)["error_type"] == "AwsError"
    assert not expected.exc_info
    assert unexpected.exc_info

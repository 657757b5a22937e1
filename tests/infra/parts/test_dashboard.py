"""The dashboard, and the metrics that only it reads."""

import json
import re
from typing import Any

from etcd_aws_cluster.api.metrics import Metric
from tests.infra.parts.template_alarms import AUTH, alarms
from tests.support.templates import HTTPS, of_type, only, settings_of, synthesize

Template = dict[str, Any]


OF_BACKUPS = {"BackupSize", "BackupKeys", "ChangesStored", "BackupsInDoubt", "CopyLag"}


def test_an_alarm_or_the_dashboard_reads_each_metric(with_tls: Template) -> None:
    read = {alarm["MetricName"] for alarm in alarms(with_tls).values()}
    dashboard = json.dumps(only(with_tls, "AWS::CloudWatch::Dashboard")).replace("\\", "")
    read |= set(re.findall(r'"EtcdAwsCluster","(\w+)"', dashboard))
    assert read - {"Errors", "ApproximateNumberOfMessagesVisible"} == set(Metric)


def test_each_alarm_has_a_graph_and_the_database_comes_first(with_tls):
    dashboard = json.dumps(only(with_tls, "AWS::CloudWatch::Dashboard")).replace("\\", "")
    for alarm in alarms(with_tls).values():
        assert f'"{alarm["Namespace"]}","{alarm["MetricName"]}"' in dashboard
    sections = re.findall(r"## (\w+)", dashboard)
    assert (sections[:5], sections[-1]) == (["Health", "Latency", "Load", "Capacity", "Backups"], "Controller")


def test_without_a_dashboard_only_metrics_of_alarms_are_published(with_tls: Template) -> None:
    without = synthesize(HTTPS | AUTH | {"etcd:dashboard": "false"})
    assert not of_type(without, "AWS::CloudWatch::Dashboard")
    read = {alarm["MetricName"] for alarm in alarms(without).values() if alarm["Namespace"] == "EtcdAwsCluster"}
    assert settings_of(without).published_metrics == read | OF_BACKUPS | {"ToleratedBlindRuns", "EtcdAge"}
    assert settings_of(with_tls).published_metrics == set(Metric)

"""The metrics behind the alarms Outdated and EtcdOutdated."""

from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.aws.parameter_store import SsmRecordStore
from etcd_aws_cluster.buckets.snapshots import as_time
from etcd_aws_cluster.controller.tasks.etcd_age import EtcdAge
from etcd_aws_cluster.controller.tasks.image_age import ImageAge
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.status.function import add_alarms
from tests.support.aws_stubs import SESSION, scripted

DAY_S = 24 * 3600
NOW = datetime(2027, 1, 1, tzinfo=UTC).timestamp()


def published(task_type, read, minutes=(0,)):
    """Run a task at these minutes, and return the metrics and values that it has published."""
    telemetry = Mock()
    task = task_type(telemetry, read)
    for minute in minutes:
        task.run(Mock(observed_at=NOW + 60 * minute, group=Mock(instances=[Mock()])))
    return [call.args for call in telemetry.gauge.mock_calls]


def image(age_days, newer=""):
    created_at = None if age_days is None else as_time(NOW - age_days * DAY_S)
    return {"id": "ami-1", "created_at": created_at, "newer": newer}


@pytest.mark.parametrize(
    ("report", "days"),
    [(image(70), 0), (image(70, newer="ami-2"), 70), (image(120), 120), (image(None), 3650)],
    ids=["newest", "superseded", "abandoned", "deregistered"],
)
def test_an_image_is_outdated_unless_it_is_the_newest_of_an_active_publisher(report, days):
    assert published(ImageAge, lambda _instances: report) == [(Metric.OUTDATED_IMAGE_AGE, days)]


def test_a_missing_image_is_looked_up_again_before_the_alarm_can_fire():
    read = Mock(side_effect=[image(None), image(1)])

    assert [days for _, days in published(ImageAge, read, minutes=(0, 5))] == [3650, 0]


def test_the_age_of_etcd_is_published_only_while_it_is_known():
    read = Mock(side_effect=[None, AwsError("denied"), NOW + 120 - 3 * DAY_S, AwsError("denied")])

    assert published(EtcdAge, read, minutes=(0, 1, 2, 12)) == [(Metric.ETCD_AGE, 3)]


@pytest.mark.parametrize(
    ("value", "age_days"),
    [('{"version": "3.7.4", "released_on": "2026-11-18"}', 44), ('{"version": "3.7.99"}', 2), ("damaged", 2)],
)
def test_an_unlisted_release_counts_from_its_deployment(value, age_days):
    ssm = SESSION.client("ssm")
    deployed_at = datetime(2026, 12, 30, tzinfo=UTC)
    with scripted(ssm) as script:
        parameter = {"Name": "/orders/etcd-release", "Value": value, "LastModifiedDate": deployed_at}
        script.add_response("get_parameters", {"Parameters": [parameter]})

        released_at = SsmRecordStore(ssm=ssm, prefix="/orders").etcd_released_at()

    assert NOW - released_at == age_days * DAY_S


def test_the_reminder_never_makes_a_cluster_unhealthy():
    telemetry, read = Mock(), Mock(side_effect=AwsError("denied"))
    task = ImageAge(telemetry, read)
    for now in (0, 60):
        task.run(Mock(observed_at=now, group=Mock(instances=[Mock()])))
    assert (read.call_count, telemetry.mock_calls) == (1, [])
    assert add_alarms({"well": True, "alarms": []}, ["Outdated"])["well"]

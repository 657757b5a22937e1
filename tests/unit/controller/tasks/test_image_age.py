"""The metric behind the alarm Outdated."""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.buckets.snapshots import as_time
from etcd_aws_cluster.controller.tasks.image_age import ImageAge
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.status.function import add_alarms
from tests.unit.controller.tasks.ages import DAY_S, NOW, published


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


def test_the_reminder_never_makes_a_cluster_unhealthy():
    telemetry, read = Mock(), Mock(side_effect=AwsError("denied"))
    task = ImageAge(telemetry, read)
    for now in (0, 60):
        task.run(Mock(observed_at=now, group=Mock(instances=[Mock()])))
    assert (read.call_count, telemetry.mock_calls) == (1, [])
    assert add_alarms({"well": True, "alarms": []}, ["Outdated"])["well"]

"""The metric behind the alarm EtcdOutdated."""

from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.aws.report_store import SsmReportStore
from etcd_aws_cluster.controller.tasks.etcd_age import EtcdAge
from etcd_aws_cluster.core.errors import AwsError
from tests.support.aws_stubs import SESSION, scripted
from tests.unit.controller.tasks.ages import DAY_S, NOW, published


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

        released_at = SsmReportStore(ssm=ssm, prefix="/orders").etcd_released_at()

    assert NOW - released_at == age_days * DAY_S

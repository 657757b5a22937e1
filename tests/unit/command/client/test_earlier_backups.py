"""How the buckets of a cluster's earlier stacks are found."""

from datetime import UTC, datetime

import pytest

from etcd_aws.client.earlier_backups import describe_earlier_backups
from tests.fakes.fake_session import FakeSession, aws_error

DAY_BY_BUCKET = {"first": 1, "in-use": 20, "deleted": None, "second": 10}


@pytest.fixture(autouse=True)
def _no_earlier_buckets():
    """Overrides the fixture that hides all buckets."""


def respond(operation, request):
    if operation.name == "GetResources":
        assert request["TagFilters"] == [{"Key": "etcd-aws-cluster-snapshots", "Values": ["orders"]}]
        return {"ResourceTagMappingList": [{"ResourceARN": f"arn:aws:s3:::{name}"} for name in DAY_BY_BUCKET]}
    day = DAY_BY_BUCKET[request["Bucket"]]
    if day is None:
        raise aws_error("NoSuchBucket", 404)
    return {"Contents": [{"Key": "last.db", "LastModified": datetime(2026, 1, day, tzinfo=UTC)}]}


def test_each_earlier_bucket_gets_a_command_and_the_newest_comes_first():
    text = describe_earlier_backups(FakeSession(respond), "orders", before="2026-01-15T00:00:00+00:00")

    assert text.splitlines()[1::2] == [f"  etcd-aws restore orders --from s3://{name}" for name in ("second", "first")]


def test_nothing_is_said_without_the_permission():
    def deny(_operation, _request):
        raise aws_error("AccessDeniedException", 400)

    assert describe_earlier_backups(FakeSession(deny), "orders") == ""

"""How the buckets of a cluster's earlier stacks are found."""

import re
from datetime import UTC, datetime

import pytest

from etcd_aws.__main__ import main
from etcd_aws.client.clusters import not_found_message
from etcd_aws.client.earlier_backups import (
    EXPLAIN_DESTROYED_CLUSTER,
    describe_earlier_backups,
    describe_predecessor,
    mention_earlier_buckets,
)
from etcd_aws.client.status import parse_status
from tests.fakes.fake_session import FakeSession, aws_error
from tests.support.statuses import status
from tests.world import formed

NOT_FOUND_ERRORS = {
    "Invoke": ("ResourceNotFoundException", 404),
    "GetParameterHistory": ("ParameterNotFound", 400),
    "DescribeStacks": ("ValidationError", 400, "The stack does not exist"),
}


@pytest.fixture(autouse=True)
def _no_earlier_buckets():
    """Overrides the fixture that hides all buckets."""


def region(buckets, *, denied=(), has_group=False):
    """Return a session without functions or stacks. Each bucket has the day of its snapshot, or an error's code."""

    def respond(operation, request):
        if operation.name in denied:
            raise aws_error("AccessDeniedException", 400)
        if operation.name in NOT_FOUND_ERRORS:
            raise aws_error(*NOT_FOUND_ERRORS[operation.name])
        if operation.name == "GetResources":
            assert request["TagFilters"][0]["Key"] == "etcd-aws-cluster-snapshots"
            return {"ResourceTagMappingList": [{"ResourceARN": f"arn:aws:s3:::{name}"} for name in buckets]}
        if operation.name == "DescribeAutoScalingGroups" and has_group:
            return {"AutoScalingGroups": [{"AutoScalingGroupName": "orders"}]}
        if operation.name == "DescribeParameters" and has_group:
            return {"Parameters": [{"Name": "/etcd-aws-cluster/orders/record"}]}
        if operation.name != "ListObjectsV2":
            return {"AutoScalingGroups": [], "Parameters": []}

        day = buckets[request["Bucket"]]
        if isinstance(day, str):
            raise aws_error(day, 400)
        stored = [{"Key": "last.db", "LastModified": datetime(2026, 1, day, tzinfo=UTC), "Size": 20_000}] if day else []
        return {"Contents": stored, "CommonPrefixes": [{"Prefix": "named/"}] if day == 1 else []}

    return FakeSession(respond)


def offered(text):
    return [line.partition("--from s3://")[2] for line in (text or "").splitlines() if "--from s3://" in line]


def test_each_earlier_bucket_gets_a_command_and_the_newest_comes_first():
    buckets = {"denied": "AccessDenied", "first": 1, "own": 20, "deleted": "NoSuchBucket", "second": 10, "empty": None}

    text = describe_earlier_backups(region(buckets), "orders", bucket_in_use="own", restore_into="staging")

    assert offered(text) == ["second", "first", "denied"]
    assert "2026-01-10 00:00 UTC (20.0 kB)" in text
    assert "  etcd-aws restore staging --from s3://second" in text.splitlines()


@pytest.mark.parametrize("denied", [(), ["DescribeParameters"]])
def test_a_deleted_cluster_is_found_without_its_record(denied):
    assert offered(not_found_message(region({"old": 1}, denied=denied), "orders")) == ["old"]


@pytest.mark.parametrize("session", [region({}), region({"old": 1}, denied=["GetResources"])])
def test_the_manuals_steps_are_named_if_no_tag_is_found(session):
    assert EXPLAIN_DESTROYED_CLUSTER in not_found_message(session, "orders")


def new_cluster(**changes):
    response = status(formed(3))
    response["group"] = {"created_at": response["observed_at"]}
    response["backup"] = {"bucket": "own"}
    response["size"] = 3
    return parse_status(response | changes)


def test_a_new_cluster_names_the_bucket_of_its_predecessor():
    assert offered(describe_predecessor(region({"old": 1, "own": 2}), new_cluster())) == ["old"]


def test_the_name_that_the_operator_wants_stays_in_the_command():
    session = region({"old": 1})
    for text in (
        describe_predecessor(session, new_cluster(), "golden"),
        not_found_message(session, "orders", snapshot_name="golden"),
    ):
        assert offered(text) == ["old --at name=golden"]


def test_a_list_names_earlier_buckets_and_their_named_snapshots_but_offers_no_restore():
    text = mention_earlier_buckets(region({"old": 1, "plain": 2, "own": 3}), "orders", lambda: "own")

    assert re.findall(r"earlier bucket, (\w+)", text) == ["plain", "old"]
    assert re.findall("aws s3 ls .*", text) == ["aws s3 ls s3://old/named/orders/"]
    assert "etcd-aws restore" not in text


@pytest.mark.parametrize("buckets", [{"old": 1}, {}])
@pytest.mark.parametrize("line", ["backup", "backup --list", "status", "restore --yes", "restore-keys --prefix /app/"])
def test_the_bucket_of_an_attached_group_is_found_after_its_stack_was_deleted(monkeypatch, capsys, line, buckets):
    monkeypatch.setattr("etcd_aws.cli.create_session", lambda **_: region(buckets, has_group=True))
    command, *options = line.split()

    assert main([command, "orders", *options]) == 2

    message = capsys.readouterr().err
    assert "the stack was deleted" in message
    assert ("earlier bucket, old," in message) == bool(buckets)


def test_a_new_attached_group_is_shown_the_earlier_bucket_but_offered_no_restore():
    text = describe_predecessor(region({"old": 1, "own": 2}), new_cluster(size=None))

    assert re.findall(r"earlier bucket, (\w+)", text) == ["old"]
    assert not offered(text)


def test_the_first_cluster_of_its_name_has_no_notice():
    assert describe_predecessor(region({"own": "must not be listed"}), new_cluster()) is None


def test_a_new_cluster_names_the_manuals_steps_if_only_its_record_shows_a_predecessor():
    assert EXPLAIN_DESTROYED_CLUSTER in describe_predecessor(region({"own": 2}), new_cluster(restarted_empty=True))


@pytest.mark.parametrize(
    "changes", [{"resumed_at": "2023-11-14T22:13:20+00:00"}, {"group": {"created_at": "2020-01-01T00:00:00+00:00"}}]
)
def test_a_restored_or_older_cluster_has_no_notice(changes):
    assert describe_predecessor(region({"old": 1}), new_cluster(**changes)) is None

"""Which buckets ``etcd-aws template`` refuses for a stack's files."""

import io
from typing import Any

import pytest

from etcd_aws.commands.template.bucket import Bucket, may_delete_or_archive_files
from etcd_aws.errors import CommandError
from tests.fakes.fake_session import PLACE, FakeSession, ScriptedSession


@pytest.mark.parametrize(
    ("rule", "is_refused"),
    [
        ({"Filter": {}}, True),
        ({"Prefix": "etcd"}, True),
        ({"Expiration": {}, "Transitions": [{"StorageClass": "GLACIER"}]}, True),
        ({"Filter": {"And": {"Prefix": "logs/", "ObjectSizeGreaterThan": 1}}}, False),
        ({"Filter": {"Tag": {"Key": "old", "Value": "yes"}}}, False),
        ({"Expiration": {"ExpiredObjectDeleteMarker": True}}, False),
        ({"Status": "Disabled"}, False),
    ],
)
def test_only_lifecycle_rules_that_affect_the_agents_files_are_refused(
    rule: dict[str, Any], *, is_refused: bool
) -> None:
    assert may_delete_or_archive_files({"Status": "Enabled", "Expiration": {"Days": 30}} | rule) is is_refused


def test_a_bucket_that_cannot_serve_the_cluster_is_refused(aws: ScriptedSession) -> None:
    aws["s3"].add_client_error("head_bucket", "404")
    aws["s3"].add_client_error("head_bucket", "403")
    for region in ("us-east-2", PLACE.region):
        aws["s3"].add_response("head_bucket", {"BucketRegion": region})
    rule = {"ID": "tidy", "Status": "Enabled", "Expiration": {"Days": 30}}
    aws["s3"].add_response("get_bucket_lifecycle_configuration", {"Rules": [rule]})
    for message in ("aws s3 mb s3://files", "to account 111122223333", "not in us-east-2", "rule 'tidy', which"):
        with pytest.raises(CommandError, match=message):
            Bucket(aws, PLACE, "orders").check()


def test_each_request_names_the_owner_because_another_account_may_have_taken_the_buckets_name(tmp_path):
    requests = set()

    def respond(operation, request):
        requests.add((operation.name, request.get("ExpectedBucketOwner")))
        responses = {"GetBucketLifecycleConfiguration": {"Rules": []}, "GetObject": {"Body": io.BytesIO(b"{}")}}
        return responses.get(operation.name, {})

    bucket = Bucket(FakeSession(respond), PLACE, "orders")
    bucket.create_if_missing()
    bucket.check()
    bucket.last_template()
    bucket.publish(b"{}", {"code.zip": tmp_path})

    operations = ("HeadBucket", "GetBucketLifecycleConfiguration", "GetObject", "ListObjectsV2", "PutObject")
    assert requests == {(operation, PLACE.account) for operation in operations}

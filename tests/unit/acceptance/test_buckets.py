"""The clean-up empties the run's own buckets, and spares what only has a similar name."""

from types import SimpleNamespace

import pytest

from acceptance.clean_up import CleanUpError
from acceptance.names import CLUSTER, COPY_STACK, STACK
from acceptance.steps import AcceptanceSteps
from tests.unit.acceptance.fake_account import REGION, aws_error

DENIED = [{"Errors": [{"Key": "snapshot", "Code": "AccessDenied"}]}]
DELETED = [{"Deleted": [{"Key": "snapshot"}]}]


def clean_up(account):
    list(AcceptanceSteps(account, {}).clean_up())


def add_bucket(account, name, stack=None):
    account.aws.list_buckets.return_value = {"Buckets": [{"Name": name}]}
    account.aws.get_bucket_location.return_value = {"LocationConstraint": REGION}
    if stack:
        tag = {"Key": "aws:cloudformation:stack-name", "Value": stack}
        account.aws.get_bucket_tagging.return_value = {"TagSet": [tag]}
    else:
        account.aws.get_bucket_tagging.side_effect = aws_error("NoSuchTagSet")


def add_backups(account):
    add_bucket(account, "etcd-aws-cluster-etcd-accep-backupsbucket-1", STACK)


def add_copy(account):
    bucket = {
        "LogicalResourceId": "Bucket",
        "PhysicalResourceId": f"{COPY_STACK}-bucket-1",
        "ResourceType": "AWS::S3::Bucket",
        "ResourceStatus": "CREATE_COMPLETE",
    }
    account.stacks[COPY_STACK] = "CREATE_COMPLETE"
    account.aws.list_stack_resources.return_value = {"StackResourceSummaries": [bucket]}
    account.aws.get_role.side_effect = aws_error("NoSuchEntity")
    account.resource().meta = SimpleNamespace(client=account.aws)


@pytest.mark.parametrize("add_own_bucket", [add_backups, add_copy])
@pytest.mark.parametrize("refusal", [DENIED, aws_error("AccessDenied")], ids=["of an object", "of the call"])
def test_emptying_is_retried_while_s3_enforces_the_deleted_policy(account, monkeypatch, add_own_bucket, refusal):
    monkeypatch.setattr("acceptance.waiting.POLL_S", 0)
    add_own_bucket(account)
    bucket = account.resource().Bucket()
    bucket.object_versions.delete.side_effect = [refusal, refusal, DELETED]

    clean_up(account)

    bucket.Policy().delete.assert_called_once()
    assert bucket.object_versions.delete.call_count == 3


@pytest.mark.parametrize("add_own_bucket", [add_backups, add_copy])
def test_a_lasting_refusal_is_reported(account, monkeypatch, add_own_bucket):
    monkeypatch.setattr("acceptance.buckets._POLICY_TIMEOUT_S", -1)
    add_own_bucket(account)
    account.resource().Bucket().object_versions.delete.return_value = DENIED

    with pytest.raises(CleanUpError, match="AccessDenied for snapshot"):
        clean_up(account)


@pytest.mark.parametrize(
    ("bucket", "stack"),
    [
        (f"{CLUSTER}-backups", None),
        (f"{CLUSTER}-backupsbucket-1", CLUSTER),
        (f"{STACK}-backups-backupsbucket-1", f"{STACK}-backups"),
    ],
)
def test_a_users_bucket_with_a_similar_name_is_not_touched(account, bucket, stack):
    add_bucket(account, bucket, stack)
    clean_up(account)
    account.resource().Bucket.assert_not_called()


def test_the_copys_bucket_is_found_through_its_stack(account):
    add_copy(account)
    clean_up(account)
    account.resource().Bucket.assert_called_once_with(f"{COPY_STACK}-bucket-1")


def test_the_clean_up_does_not_look_for_a_stack_that_is_named_after_the_cluster(account):
    clean_up(account)
    assert CLUSTER not in {call.kwargs["StackName"] for call in account.aws.describe_stacks.call_args_list}

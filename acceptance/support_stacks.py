"""What the cluster needs outside its stack: IAM roles, a KMS key, a topic, and a copy of the backups."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import boto3.session
from botocore.exceptions import ClientError, WaiterError

from acceptance.buckets import empty_protected_bucket
from acceptance.clean_up import delete_each
from acceptance.names import CLIENT_ROLE, CLUSTER, COPY_STACK, KEY_STACK, OPERATOR_ROLE, ROLES_STACK
from acceptance.report import NotTriedError
from acceptance.stacks import StackReader
from acceptance.templates import ACCOUNT_PRINCIPAL, LAMBDA_PRINCIPAL, VPC_ACCESS_POLICY, iam_role
from acceptance.workspace import ROOT
from etcd_aws.commands.copy_template import make_template

_WAITER_CONFIG: Any = {"Delay": 3, "MaxAttempts": 400}
_MIN_KEY_DELETION_DAYS = 7
REGION_DENIED = re.compile("AccessDenied|InvalidClientTokenId|service control policy")
"""AWS's errors for a region that the organization forbids, or that belongs to another partition."""


def copy_region(region: str) -> str:
    """Return where a run in this region keeps the copy of its backups."""
    return "us-west-2" if region == "us-east-1" else "us-east-1"


class SupportStacks:
    """Creates and deletes three small stacks. Unlike users' stacks, they retain nothing when they are deleted."""

    def __init__(self, session: boto3.session.Session) -> None:
        self._session = session
        self._copy_region = copy_region(session.region_name)

    def create_roles(self) -> None:
        """Create the roles of the client and the operator. The cluster's settings can name only existing roles."""
        roles = {
            "Client": iam_role(LAMBDA_PRINCIPAL, RoleName=CLIENT_ROLE, ManagedPolicyArns=[VPC_ACCESS_POLICY]),
            "Operator": iam_role(ACCOUNT_PRINCIPAL, RoleName=OPERATOR_ROLE),
        }
        self._create_stack(ROLES_STACK, {"Resources": roles})

    def create_key_and_topic(self) -> Mapping[str, str]:
        """Create a key and a topic with the manual's policies, and return the cluster's settings for them."""
        key_policy = self._documented_json("security.md", "The key's policy")
        topic_arn = {"Ref": "Topic"}
        statement = self._documented_json("monitoring.md", "Use your own topic") | {"Resource": topic_arn}
        topic_policy = {"Version": "2012-10-17", "Statement": [statement]}
        template = {
            "Resources": {
                "Key": {"Type": "AWS::KMS::Key", "Properties": {"KeyPolicy": key_policy}},
                "Topic": {"Type": "AWS::SNS::Topic"},
                "TopicPolicy": {
                    "Type": "AWS::SNS::TopicPolicy",
                    "Properties": {"Topics": [topic_arn], "PolicyDocument": topic_policy},
                },
            },
            "Outputs": {"Key": {"Value": {"Fn::GetAtt": ["Key", "Arn"]}}, "Topic": {"Value": topic_arn}},
        }
        outputs = self._create_stack(KEY_STACK, template)
        return {"etcd:kms_key": outputs["Key"], "etcd:alarm_topic_arn": outputs["Topic"]}

    def create_copy(self, reader_role: str) -> Mapping[str, str]:
        """Create the copy in the other region, and return the cluster's settings for it.

        Raises:
            NotTriedError: The account may not use that region.
        """
        template = make_template(CLUSTER, self._account_id(), reader_role, has_key=True, lock_days=0)
        try:
            outputs = self._create_stack(COPY_STACK, template)
        except (ClientError, RuntimeError) as error:
            if not REGION_DENIED.search(str(error)):
                raise
            raise NotTriedError(f"this needs a second region, and {self._copy_region} is denied: {error}") from error
        return {"etcd:backup_copy": outputs["BackupCopy"], "etcd:backup_copy_kms_key": outputs["BackupCopyKmsKey"]}

    def has_replica(self, bucket: str, key: str) -> bool:
        """Whether the copy's bucket has an object whose key begins with this one."""
        s3 = self._session.client("s3", region_name=self._copy_region)
        return "Contents" in s3.list_objects_v2(Bucket=bucket, Prefix=key)

    def delete(self, *, is_key_in_use: bool = False) -> list[str]:
        """Delete each stack that exists, and return notes for the report.

        KMS deletes the keys after a week, and charges nothing until then.

        Args:
            is_key_in_use: Keep the key, because the cluster still exists, and its data cannot be read without the key.

        Raises:
            CleanUpError: A stack could not be deleted. The others were.
        """
        notes: list[str] = []
        deletions = {
            f"the stack {COPY_STACK} in {self._copy_region}": lambda: notes.extend(self._delete_copy()),
            # After the copy, because the roles show whose copy it is.
            f"the stack {ROLES_STACK}": lambda: self._delete_stack(ROLES_STACK),
        }
        if not is_key_in_use:
            deletions[f"the stack {KEY_STACK}"] = lambda: self._delete_stack(KEY_STACK)

        delete_each(deletions)
        return notes

    def _account_id(self) -> str:
        return str(self._session.client("sts").get_caller_identity()["Account"])

    def _documented_json(self, page: str, heading: str) -> dict[str, Any]:
        """Return the policy or statement under a heading of the manual, with this account and region."""
        _, section = (ROOT / "docs" / page).read_text("utf-8").split(f"### {heading}\n")
        example = re.findall(r"```json\n(\{.*?)```", section, re.DOTALL)[0]
        policy = example.replace("111122223333", self._account_id()).replace("eu-west-1", self._session.region_name)
        return dict(json.loads(policy))

    def _create_stack(self, stack: str, template: Mapping[str, Any]) -> Mapping[str, str]:
        """Create a stack, and return its outputs."""
        _retain_nothing(template)
        cloudformation = self._cloudformation_for(stack)
        stacks = StackReader(cloudformation)

        cloudformation.create_stack(
            StackName=stack, TemplateBody=json.dumps(template), Capabilities=["CAPABILITY_NAMED_IAM"]
        )
        try:
            cloudformation.get_waiter("stack_create_complete").wait(StackName=stack, WaiterConfig=_WAITER_CONFIG)
        except WaiterError as error:
            reason = stacks.creation_failure(stack) or error
            raise RuntimeError(f"the stack {stack} was not created: {reason}") from error
        return stacks.outputs(stack)

    def _delete_copy(self) -> list[str]:
        """Empty the copy's bucket, and delete its stack. Return a note if it has to be left alone."""
        stacks = StackReader(self._cloudformation_for(COPY_STACK))
        try:
            if not stacks.exists(COPY_STACK):
                return []
        except ClientError as error:
            if not REGION_DENIED.search(str(error)):
                raise
            return [f"did not look for the stack {COPY_STACK}, because {self._copy_region} is denied"]

        if self._has_run_in_another_region():
            return [f"kept the stack {COPY_STACK} in {self._copy_region}, because a run in another region uses it"]

        s3 = self._session.resource("s3", region_name=self._copy_region)
        for bucket in stacks.physical_ids(COPY_STACK, "AWS::S3::Bucket").values():
            with suppress(s3.meta.client.exceptions.NoSuchBucket):  # the stack's deletion has begun
                empty_protected_bucket(s3.Bucket(bucket))
        self._delete_stack(COPY_STACK)
        return []

    def _has_run_in_another_region(self) -> bool:
        """Whether a stack in another region has the operator's role. IAM is global, so only one run can have it."""
        stacks = StackReader(self._cloudformation_for(ROLES_STACK))
        if stacks.exists(ROLES_STACK) and "Operator" in stacks.physical_ids(ROLES_STACK, "AWS::IAM::Role"):
            return False
        try:
            self._session.client("iam").get_role(RoleName=OPERATOR_ROLE)
        except ClientError as error:
            if error.response["Error"]["Code"] != "NoSuchEntity":
                raise
            return False
        return True

    def _delete_stack(self, stack: str) -> None:
        cloudformation = self._cloudformation_for(stack)
        if StackReader(cloudformation).exists(stack):
            cloudformation.delete_stack(StackName=stack)
            cloudformation.get_waiter("stack_delete_complete").wait(StackName=stack, WaiterConfig=_WAITER_CONFIG)

    def _cloudformation_for(self, stack: str) -> Any:  # noqa: ANN401 - boto3's client
        region = self._copy_region if stack == COPY_STACK else self._session.region_name
        return self._session.client("cloudformation", region_name=region)


def _retain_nothing(template: Mapping[str, Any]) -> None:
    """Change a template so that its resources are deleted with the stack, as soon as AWS allows."""
    for resource in template["Resources"].values():
        resource |= {"DeletionPolicy": "Delete", "UpdateReplacePolicy": "Delete"}
        if resource["Type"] == "AWS::KMS::Key":
            resource["Properties"]["PendingWindowInDays"] = _MIN_KEY_DELETION_DAYS

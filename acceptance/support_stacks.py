"""What the cluster needs outside its stack: IAM roles, a KMS key, and a copy of the backups in another region."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

import boto3.session
from botocore.exceptions import ClientError, WaiterError

from acceptance.clean_up import delete_each
from acceptance.names import CLIENT_ROLE, OPERATOR_ROLE
from acceptance.report import NotTriedError
from acceptance.stacks import StackReader
from acceptance.templates import LAMBDA_PRINCIPAL, VPC_ACCESS_POLICY, iam_role
from acceptance.workspace import ROOT
from etcd_aws.commands.copy_template import make_template

_SECURITY_PAGE = ROOT / "docs" / "security.md"
_WAITER_CONFIG: Any = {"Delay": 3, "MaxAttempts": 400}
_MIN_KEY_DELETION_DAYS = 7
_REGION_DENIED = re.compile("AccessDenied|InvalidClientTokenId|service control policy")
"""AWS's errors for a region that the organization forbids, or that belongs to another partition."""


class SupportStacks:
    """Creates and deletes three small stacks. Unlike users' stacks, they retain nothing when they are deleted."""

    def __init__(self, session: boto3.session.Session, cluster: str) -> None:
        self._session = session
        self._cluster = cluster
        self._copy_region = "us-west-2" if session.region_name == "us-east-1" else "us-east-1"
        self._key_stack = f"{cluster}-key"
        self._copy_stack = f"{cluster}-copy"
        self._roles_stack = f"{cluster}-roles"

    def create_roles(self) -> None:
        """Create the roles of the client and the operator. The cluster's settings can name only existing roles."""
        account_principal = {"AWS": {"Fn::Sub": "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}}
        roles = {
            "Client": iam_role(LAMBDA_PRINCIPAL, RoleName=CLIENT_ROLE, ManagedPolicyArns=[VPC_ACCESS_POLICY]),
            "Operator": iam_role(account_principal, RoleName=OPERATOR_ROLE),
        }
        self._create_stack(self._roles_stack, {"Resources": roles})

    def create_key(self) -> Mapping[str, str]:
        """Create a key with the manual's policy, and return the cluster's setting for it."""
        template = {
            "Resources": {"Key": {"Type": "AWS::KMS::Key", "Properties": {"KeyPolicy": self._documented_key_policy()}}},
            "Outputs": {"Key": {"Value": {"Fn::GetAtt": ["Key", "Arn"]}}},
        }
        outputs = self._create_stack(self._key_stack, template)
        return {"etcd:kms_key": outputs["Key"]}

    def create_copy(self, reader_role: str) -> Mapping[str, str]:
        """Create the copy in the other region, and return the cluster's settings for it.

        Raises:
            NotTriedError: The account may not use that region.
        """
        template = make_template(self._cluster, self._account_id(), reader_role, has_key=True, lock_days=0)
        try:
            outputs = self._create_stack(self._copy_stack, template)
        except (ClientError, RuntimeError) as error:
            if not _REGION_DENIED.search(str(error)):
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
            f"the stack {self._roles_stack}": lambda: self._delete_stack(self._roles_stack),
            f"the stack {self._copy_stack} in {self._copy_region}": lambda: notes.extend(self._delete_copy()),
        }
        if not is_key_in_use:
            deletions[f"the stack {self._key_stack}"] = lambda: self._delete_stack(self._key_stack)

        delete_each(deletions)
        return notes

    def _account_id(self) -> str:
        return str(self._session.client("sts").get_caller_identity()["Account"])

    def _documented_key_policy(self) -> object:
        """Return the manual's example of a key policy, with this account and region."""
        _, section = _SECURITY_PAGE.read_text("utf-8").split("### The key's policy\n")
        example = re.findall(r"```json\n(\{.*?)```", section, re.DOTALL)[0]
        policy = example.replace("111122223333", self._account_id()).replace("eu-west-1", self._session.region_name)
        return json.loads(policy)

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
        """Empty the copy's bucket, and delete its stack. Return a note if the account may not use its region."""
        try:
            if not StackReader(self._cloudformation_for(self._copy_stack)).exists(self._copy_stack):
                return []
        except ClientError as error:
            if not _REGION_DENIED.search(str(error)):
                raise
            return [f"did not look for the stack {self._copy_stack}, because {self._copy_region} is denied"]

        for bucket in self._session.resource("s3", region_name=self._copy_region).buckets.all():
            if bucket.name.startswith(self._copy_stack):
                bucket.Policy().delete()
                bucket.object_versions.delete()
        self._delete_stack(self._copy_stack)
        return []

    def _delete_stack(self, stack: str) -> None:
        cloudformation = self._cloudformation_for(stack)
        if StackReader(cloudformation).exists(stack):
            cloudformation.delete_stack(StackName=stack)
            cloudformation.get_waiter("stack_delete_complete").wait(StackName=stack, WaiterConfig=_WAITER_CONFIG)

    def _cloudformation_for(self, stack: str) -> Any:  # noqa: ANN401 - boto3's client
        region = self._copy_region if stack == self._copy_stack else self._session.region_name
        return self._session.client("cloudformation", region_name=region)


def _retain_nothing(template: Mapping[str, Any]) -> None:
    """Change a template so that its resources are deleted with the stack, as soon as AWS allows."""
    for resource in template["Resources"].values():
        resource |= {"DeletionPolicy": "Delete", "UpdateReplacePolicy": "Delete"}
        if resource["Type"] == "AWS::KMS::Key":
            resource["Properties"]["PendingWindowInDays"] = _MIN_KEY_DELETION_DAYS

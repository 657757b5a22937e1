"""What the cluster needs outside its stack: IAM roles, a KMS key, and a copy of the backups in another region."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import boto3.session
from botocore.exceptions import ClientError, WaiterError

from acceptance.clean_up import delete_each
from acceptance.names import CLIENT_ROLE, OPERATOR_ROLE
from acceptance.report import NotTriedError
from acceptance.stacks import creation_failure, stack_exists
from etcd_aws.commands.copy_template import make_template

_PAGE = Path(__file__).parents[1] / "docs" / "security.md"
_WAITING: Any = {"Delay": 3, "MaxAttempts": 400}
_SHORTEST_DELETION_DAYS = 7
_REGION_DENIED = re.compile("AccessDenied|InvalidClientTokenId|service control policy")
"""How AWS refuses a region that the organization forbids, or that belongs to another partition."""


class Elsewhere:
    """Three small stacks. Unlike users' stacks, they keep nothing when they are deleted.

    Args:
        name: The cluster's.
    """

    def __init__(self, session: boto3.session.Session, name: str) -> None:
        self._session = session
        self._name = name
        self._other_region = "us-west-2" if session.region_name == "us-east-1" else "us-east-1"
        self._key_stack = f"{name}-key"
        self._copy_stack = f"{name}-copy"
        self._roles_stack = f"{name}-roles"

    def create_roles(self) -> None:
        """Create the roles of the client and the operator. The cluster's settings can name only existing roles."""
        in_vpc = "arn:${AWS::Partition}:iam::aws:policy/service-role/AWSLambdaVPCAccessExecutionRole"
        account = "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"
        roles = {
            "Client": _role(CLIENT_ROLE, {"Service": "lambda.amazonaws.com"}, ManagedPolicyArns=[{"Fn::Sub": in_vpc}]),
            "Operator": _role(OPERATOR_ROLE, {"AWS": {"Fn::Sub": account}}),
        }
        self._create(self._roles_stack, {"Resources": roles})

    def create_key(self) -> Mapping[str, str]:
        """Create a key with the manual's policy, and return the cluster's setting for it."""
        account = self._session.client("sts").get_caller_identity()["Account"]
        _, section = _PAGE.read_text("utf-8").split("### The key's policy\n")
        documented = re.findall(r"```json\n(\{.*?)```", section, re.DOTALL)[0]
        policy = json.loads(documented.replace("111122223333", account).replace("eu-west-1", self._session.region_name))
        key = {
            "Resources": {"Key": {"Type": "AWS::KMS::Key", "Properties": {"KeyPolicy": policy}}},
            "Outputs": {"Key": {"Value": {"Fn::GetAtt": ["Key", "Arn"]}}},
        }
        return {"etcd:kms_key": self._create(self._key_stack, key)["Key"]}

    def create_copy(self, reader: str) -> Mapping[str, str]:
        """Create the copy in the other region, and return the cluster's settings for it.

        Raises:
            NotTriedError: The account may not use that region.
        """
        account = self._session.client("sts").get_caller_identity()["Account"]
        template = make_template(self._name, account, reader, has_key=True, lock_days=0)
        try:
            outputs = self._create(self._copy_stack, template)
        except (ClientError, RuntimeError) as error:
            if _REGION_DENIED.search(str(error)):
                raise NotTriedError(
                    f"this needs a second region, and {self._other_region} is denied: {error}"
                ) from error
            raise
        return {"etcd:backup_copy": outputs["BackupCopy"], "etcd:backup_copy_kms_key": outputs["BackupCopyKmsKey"]}

    def has_replica(self, bucket: str, key: str) -> bool:
        """Whether the copy has a snapshot of this kind."""
        listed = self._session.client("s3", region_name=self._other_region).list_objects_v2(Bucket=bucket, Prefix=key)
        return "Contents" in listed

    def delete(self, *, is_key_in_use: bool = False) -> list[str]:
        """Delete each stack that exists, and return notes for the report.

        KMS deletes the keys after a week, and charges nothing until then.

        Args:
            is_key_in_use: Keep the key, because the cluster is still there, and cannot be read without it.

        Raises:
            CleanUpError: A stack could not be deleted. The others were.
        """
        notes: list[str] = []
        deletions = {
            f"the stack {self._roles_stack}": lambda: self._delete(self._roles_stack),
            f"the stack {self._copy_stack} in {self._other_region}": lambda: notes.extend(self._delete_copy()),
        }
        if not is_key_in_use:
            deletions[f"the stack {self._key_stack}"] = lambda: self._delete(self._key_stack)
        delete_each(deletions)
        return notes

    def _delete_copy(self) -> list[str]:
        """Empty the copy's bucket, and delete its stack. Return a note if the account may not use its region."""
        try:
            if not stack_exists(self._cloudformation(self._copy_stack), self._copy_stack):
                return []
        except ClientError as error:
            if not _REGION_DENIED.search(str(error)):
                raise
            return [f"did not look for the stack {self._copy_stack}, because {self._other_region} is denied"]

        for bucket in self._session.resource("s3", region_name=self._other_region).buckets.all():
            if bucket.name.startswith(self._copy_stack):
                bucket.Policy().delete()
                bucket.object_versions.delete()
        self._delete(self._copy_stack)
        return []

    def _delete(self, name: str) -> None:
        stacks = self._cloudformation(name)
        if stack_exists(stacks, name):
            stacks.delete_stack(StackName=name)
            stacks.get_waiter("stack_delete_complete").wait(StackName=name, WaiterConfig=_WAITING)

    def _cloudformation(self, stack: str) -> Any:  # noqa: ANN401 - boto3's client
        """Return the client for a stack's region."""
        region = self._other_region if stack == self._copy_stack else self._session.region_name
        return self._session.client("cloudformation", region_name=region)

    def _create(self, name: str, template: Mapping[str, Any]) -> Mapping[str, str]:
        for resource in template["Resources"].values():
            resource |= {"DeletionPolicy": "Delete", "UpdateReplacePolicy": "Delete"}
            if resource["Type"] == "AWS::KMS::Key":
                resource["Properties"]["PendingWindowInDays"] = _SHORTEST_DELETION_DAYS
        stacks = self._cloudformation(name)
        stacks.create_stack(StackName=name, TemplateBody=json.dumps(template), Capabilities=["CAPABILITY_NAMED_IAM"])
        try:
            stacks.get_waiter("stack_create_complete").wait(StackName=name, WaiterConfig=_WAITING)
        except WaiterError as error:
            raise RuntimeError(
                f"the stack {name} was not created: {creation_failure(stacks, name) or error}"
            ) from error
        (stack,) = stacks.describe_stacks(StackName=name)["Stacks"]
        return {each["OutputKey"]: each["OutputValue"] for each in stack.get("Outputs", ())}


def _role(name: str, principal: Mapping[str, Any], **properties: object) -> dict[str, Any]:
    statement = {"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"}
    trust = {"Version": "2012-10-17", "Statement": [statement]}
    return {"Type": "AWS::IAM::Role", "Properties": {"RoleName": name, "AssumeRolePolicyDocument": trust, **properties}}

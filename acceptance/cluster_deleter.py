"""Deletes a cluster completely, including the backups, parameters and logs that its stack retains."""

from collections.abc import Collection
from contextlib import suppress
from typing import Any

import boto3.session
from botocore.exceptions import ClientError

from acceptance.buckets import empty_protected_bucket
from acceptance.clean_up import delete_each
from acceptance.credentials import needs_mfa_codes
from acceptance.names import is_generated_log_group
from acceptance.stacks import StackReader
from acceptance.workspace import Workspace
from etcd_aws.client.credentials import environment_with_keys
from etcd_aws_cluster.api.names import parameter_prefix, stack_name


class ClusterDeleter:
    """Deletes clusters without a final snapshot, whatever their state."""

    def __init__(self, session: boto3.session.Session, workspace: Workspace) -> None:
        self._session = session
        self._cloudformation = session.client("cloudformation")
        self._logs = session.client("logs")
        self._s3 = session.resource("s3")
        self._ssm = session.client("ssm")
        self._stacks = StackReader(self._cloudformation)
        self._workspace = workspace

    def delete(self, cluster: str, stack: str) -> None:
        """Delete the cluster's stack if it exists, and then the resources that the stack retains."""
        if self._stacks.exists(stack):
            self._force_destroy(cluster, stack)

        delete_each(
            {
                f"the backups of {cluster}": lambda: self._delete_backups(stack),
                f"the parameters of {cluster}": lambda: self._delete_parameters(cluster),
                f"the logs of {cluster}": lambda: self._delete_logs(cluster, stack),
            }
        )

    def _force_destroy(self, cluster: str, stack: str) -> None:
        if self._stacks.has_termination_protection(stack):
            self._cloudformation.update_termination_protection(StackName=stack, EnableTerminationProtection=False)

        # The command has no terminal in which it could ask for a code.
        env = environment_with_keys(self._session) if needs_mfa_codes(self._session) else None
        self._workspace.run("etcd-aws", "destroy", cluster, f"--stack={stack}", "--yes", "--force", env=env)

    def _delete_backups(self, stack: str) -> None:
        for name, region in backup_buckets(self._session.client("s3"), [stack]).items():
            if region == self._session.region_name:  # a run in another region has stacks of the same names
                print(f"Deleting the backups in {name}, which the stack's deletion has kept.")
                bucket = self._s3.Bucket(name)
                empty_protected_bucket(bucket)
                bucket.delete()

    def _delete_parameters(self, cluster: str) -> None:
        paginator = self._ssm.get_paginator("get_parameters_by_path")
        pages = paginator.paginate(Path=parameter_prefix(cluster), Recursive=True)
        for name in list(pages.search("Parameters[].Name")):
            self._ssm.delete_parameters(Names=[name])  # unlike delete_parameter, this ignores a missing parameter

    def _delete_logs(self, cluster: str, stack: str) -> None:
        pages = self._logs.get_paginator("describe_log_groups").paginate(logGroupNamePattern=cluster)
        for name in list(pages.search("logGroups[].logGroupName")):
            if is_generated_log_group(name, [stack]):
                self._logs.delete_log_group(logGroupName=name)


def backup_buckets(s3: Any, stacks: Collection[str]) -> dict[str, str]:  # noqa: ANN401 - boto3's client
    """Return the region of each bucket that a stack with one of these names has created, in any region."""
    regions_by_bucket = {}
    for bucket in s3.list_buckets()["Buckets"]:
        name = bucket["Name"]
        if not _is_backup_bucket(s3, name, stacks):
            continue
        with suppress(s3.exceptions.NoSuchBucket):  # S3 lists a deleted bucket for a while
            location = s3.get_bucket_location(Bucket=name).get("LocationConstraint") or "us-east-1"
            regions_by_bucket[name] = "eu-west-1" if location == "EU" else location
    return regions_by_bucket


def _is_backup_bucket(s3: Any, bucket: str, stacks: Collection[str]) -> bool:  # noqa: ANN401 - boto3's client
    """Whether one of these stacks has created the bucket."""
    if not bucket.startswith(stack_name("etcd")):
        return False

    # CloudFormation shortens the stack's name in a bucket's name, but not in its tag.
    try:
        tags = {tag["Key"]: tag["Value"] for tag in s3.get_bucket_tagging(Bucket=bucket)["TagSet"]}
    except ClientError:  # the bucket has no tags, or belongs to somebody else
        tags = {}
    if creator := tags.get("aws:cloudformation:stack-name"):
        return creator in stacks
    return any(bucket.startswith(f"{stack}-backups") for stack in stacks)

"""Who can use the backups after an aspect has given all roles a company's IAM path."""

import pytest
from aws_cdk import aws_iam as iam
from aws_cdk.assertions import Template

from etcd_aws_cluster.api.names import role_path
from tests.infra.permissions import IamCall, Policies
from tests.support.templates import make_stack


def add_role_with_all_of_s3(stack, name, path):
    role = iam.Role(stack, name, path=path, assumed_by=iam.AccountRootPrincipal())
    role.add_to_policy(iam.PolicyStatement(actions=["s3:*"], resources=["*"]))


@pytest.fixture(scope="module")
def policies():
    stack = make_stack({"etcd:etcd_version": "3.7", "etcd:continuous_backup": True, "etcd:backup_copy": "copies"})
    for node in stack.node.find_all():
        if isinstance(node, iam.CfnRole):
            node.add_property_override("Path", "/teams/")

    add_role_with_all_of_s3(stack, "Colleague", "/teams/")
    add_role_with_all_of_s3(stack, "NextBackups", role_path("backup", "etcd"))
    add_role_with_all_of_s3(stack, "NextMembers", role_path("members", "etcd"))
    return Policies(Template.from_stack(stack).to_json())


def test_the_buckets_admit_the_stacks_roles_and_its_successors_but_not_the_companys_path(policies):
    snapshots_bucket, changes_bucket = policies.arns("AWS::S3::Bucket", "Backups")
    snapshot = f"{snapshots_bucket}/manual.db"
    changes = f"{changes_bucket}/changes/1"

    calls = [
        IamCall("Members", "s3:GetObjectVersion", snapshot),
        IamCall("Repair", "s3:GetObjectVersion", snapshot),
        IamCall("Repair", "s3:GetObject", changes),
        IamCall("BackupsBucketCopy", "s3:GetObjectVersionForReplication", snapshot),
        IamCall("NextMembers", "s3:GetObjectVersion", snapshot),
        IamCall("NextBackups", "s3:PutObject", snapshot),
    ]
    for action in ("s3:GetObject", "s3:PutObject"):
        for resource in (snapshot, changes):
            calls.append(IamCall("BackupsFunction", action, resource))
            calls.append(IamCall("Colleague", action, resource, allowed=False))
    assert policies.mismatches(calls) == []

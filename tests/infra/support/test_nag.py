"""The acknowledgement of wildcards, checked by cdk-nag itself. Also tests infra/etcd_aws_cdk/support/synthesis.py."""

import aws_cdk as cdk
import cdk_nag
import pytest
from aws_cdk import aws_iam as iam
from aws_cdk import aws_s3 as s3

from etcd_aws_cdk.support.nag import acknowledge, acknowledge_wildcard


def new_bucket_name(stack):
    bucket = s3.Bucket(stack, "Bucket", enforce_ssl=True)
    acknowledge(bucket, "S1", "A test needs no access logs.")
    return bucket.bucket_name


BUCKET_NAMES = {
    "literal": lambda _: "backups",
    "parameter": lambda stack: cdk.CfnParameter(stack, "Name").value_as_string,
    "export": lambda _: cdk.Fn.import_value("backups"),
    "export with a computed name": lambda _: cdk.Fn.import_value(f"{cdk.Aws.REGION}-backups"),
    "part of an export": lambda _: cdk.Fn.import_list_value("buckets", 2)[1],
    "substitution with variables": lambda _: cdk.Fn.sub("${Team}-backups", {"Team": "shop"}),
    "joined list": lambda _: cdk.Fn.join("-", ["backups", cdk.Aws.REGION]),
    "other stack": lambda stack: new_bucket_name(cdk.Stack(stack.node.root, "Base")),
}


def allow_reading(stack, bucket_name):
    """Allow a role to read a bucket's objects, and acknowledge the wildcard."""
    objects = f"arn:aws:s3:::{bucket_name}/*"
    role = iam.Role(stack, "Role", assumed_by=iam.ServicePrincipal("ec2.amazonaws.com"))
    role.add_to_policy(iam.PolicyStatement(actions=["s3:GetObject"], resources=[objects]))
    acknowledge_wildcard(role, objects, "All snapshots.")


def synthesize_with_cdk_nag(stack):
    """Raise an error if cdk-nag has a finding."""
    app = stack.node.root
    cdk.Validations.of(app).add_plugins(cdk_nag.AwsSolutionsChecks(app))
    app.synth()


@pytest.mark.parametrize("make_name", BUCKET_NAMES.values(), ids=BUCKET_NAMES)
def test_a_wildcard_is_acknowledged_wherever_the_name_comes_from(stack, make_name):
    allow_reading(stack, make_name(stack))
    synthesize_with_cdk_nag(stack)


def test_a_nested_stack_acknowledges_a_bucket_of_its_parent(stack):
    allow_reading(cdk.NestedStack(stack, "Nested"), new_bucket_name(stack))
    synthesize_with_cdk_nag(stack)


def test_a_dynamic_reference_synthesizes_although_its_finding_cannot_be_acknowledged(stack):
    name = cdk.CfnDynamicReference(cdk.CfnDynamicReferenceService.SSM, "/shop/bucket").to_string()
    allow_reading(stack, name)
    (artifact,) = stack.node.root.synth().stacks
    assert "arn:aws:s3:::{{resolve:ssm:/shop/bucket}}/*" in str(artifact.template)

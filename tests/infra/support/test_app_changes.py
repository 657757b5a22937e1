"""A user's app cannot silently undo what the construct promises. Each app keeps all promises, or is refused."""

import aws_cdk as cdk
import jsii
import pytest
from aws_cdk import aws_iam as iam
from aws_cdk import aws_s3 as s3

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import SettingsError
from tests.support.templates import SOMEWHERE, make_app, needed_by, of_type, properties_of

BASELINE = "arn:aws:iam::111122223333:policy/baseline"
WEEK = cdk.Duration.days(7)
ACCEPTED = ""


def synthesize_app(context=None, change=None, **settings):
    """Return the template and the errors of an app with one cluster. ``change`` gets the stack."""
    app = make_app(context)
    stack = cdk.Stack(app, "Shop", env=SOMEWHERE)
    try:
        EtcdCluster(stack, "Orders", continuous_backup=True, **settings)
    except SettingsError as error:
        return None, str(error)
    if change:
        change(stack)

    (artifact,) = app.synth().stacks
    errors = [message.entry.data for message in artifact.messages if message.level.name == "ERROR"]
    return artifact.template, "\n".join(errors)


def for_each(kind, change):
    """Return a change of the stack that adds an aspect for all constructs of a kind."""

    @jsii.implements(cdk.IAspect)
    class Aspect:
        def visit(self, node):
            if isinstance(node, kind):
                change(node)

    return lambda stack: cdk.Aspects.of(stack).add(Aspect())


def lifecycle_rule(**rule):
    return for_each(s3.Bucket, lambda bucket: bucket.add_lifecycle_rule(**rule))


def transition_to(storage_class):
    return lifecycle_rule(
        transitions=[s3.Transition(storage_class=storage_class, transition_after=cdk.Duration.days(30))]
    )


def add_baseline(role):
    role.add_managed_policy(iam.ManagedPolicy.from_managed_policy_arn(role, "Baseline", BASELINE))


def enable_versioning(bucket):
    bucket.versioning_configuration = s3.CfnBucket.VersioningConfigurationProperty(status="Enabled")


APPS = {
    "plain": ({}, ACCEPTED),
    "separate policies": ({"context": {"@aws-cdk/aws-lambda:createNewPoliciesWithAddToRolePolicy": True}}, ACCEPTED),
    "minimized policies": ({"context": {"@aws-cdk/aws-iam:minimizePolicies": True}}, ACCEPTED),
    "roles created in advance": (
        {"context": {"@aws-cdk/iam:customizeRoles": {"preventSynthesis": True}}},
        "customize_roles",
    ),
    "versioning everywhere": ({"change": for_each(s3.CfnBucket, enable_versioning)}, ACCEPTED),
    "destroy everything": ({"change": lambda stack: cdk.RemovalPolicies.of(stack).destroy()}, ACCEPTED),
    "retain everything": ({"change": lambda stack: cdk.RemovalPolicies.of(stack).retain()}, ACCEPTED),
    "retain what has no policy": (
        {"change": lambda stack: cdk.MissingRemovalPolicies.of(stack).retain()},
        "AWS::SecretsManager::Secret",
    ),
    "a rule shorter than the retention": (
        {"change": lifecycle_rule(noncurrent_version_expiration=WEEK), "backup_retention_days": 365},
        "etcd:backup_retention_days: got 365, expected at most 35",
    ),
    "the same rule for other keys": (
        {"change": lifecycle_rule(noncurrent_version_expiration=WEEK, prefix="logs/"), "backup_retention_days": 365},
        ACCEPTED,
    ),
    "the same rule without a retention": ({"change": lifecycle_rule(noncurrent_version_expiration=WEEK)}, ACCEPTED),
    "current versions expire": ({"change": lifecycle_rule(expiration=WEEK)}, "could then not start"),
    "a disabled rule": ({"change": lifecycle_rule(expiration=WEEK, enabled=False)}, ACCEPTED),
    "current versions are archived": ({"change": transition_to(s3.StorageClass.GLACIER)}, "could then not start"),
    "a cheaper class that stays readable": ({"change": transition_to(s3.StorageClass.INFREQUENT_ACCESS)}, ACCEPTED),
}


def assert_functions_have_their_permissions_when_called(template):
    resources = template["Resources"]
    for name, resource in resources.items():
        if resource["Type"].startswith("Custom::Etcd"):
            function = resources[resource["Properties"]["ServiceToken"]["Fn::GetAtt"][0]]
            role = {"Ref": function["Properties"]["Role"]["Fn::GetAtt"][0]}
            policies = {
                key for key, policy in properties_of(template, "AWS::IAM::Policy").items() if role in policy["Roles"]
            }
            assert policies <= needed_by(template, name), name


def assert_backups_outlive_the_stack_with_their_policies(template):
    kept = of_type(template, "AWS::S3::Bucket") | of_type(template, "AWS::S3::BucketPolicy")
    policies = [resource["DeletionPolicy"] for name, resource in kept.items() if "Backups" in name]
    assert len(policies) == 4
    assert all(policy.startswith("Retain") for policy in policies)


def assert_changes_expire_despite_versioning(template):
    (bucket,) = (bucket for name, bucket in properties_of(template, "AWS::S3::Bucket").items() if "OfChanges" in name)
    assert bucket["LifecycleConfiguration"]["Rules"][0].keys() >= {"ExpirationInDays", "NoncurrentVersionExpiration"}


@pytest.mark.parametrize(("app", "refusal"), APPS.values(), ids=APPS)
def test_an_app_keeps_the_promises_or_is_refused(app, refusal):
    template, errors = synthesize_app(**app)

    if refusal:
        assert refusal in errors
        return
    assert errors == ACCEPTED
    assert_functions_have_their_permissions_when_called(template)
    assert_backups_outlive_the_stack_with_their_policies(template)
    assert_changes_expire_despite_versioning(template)


def test_each_role_keeps_the_managed_policy_of_an_aspect():
    template, _ = synthesize_app(change=for_each(iam.Role, add_baseline))

    roles = properties_of(template, "AWS::IAM::Role")
    assert [name for name, role in roles.items() if BASELINE not in role.get("ManagedPolicyArns", ())] == []


def test_a_report_of_the_roles_can_be_synthesized():
    template, errors = synthesize_app({"@aws-cdk/iam:customizeRoles": {"preventSynthesis": False}})

    assert errors == ACCEPTED
    assert of_type(template, "AWS::IAM::Role")

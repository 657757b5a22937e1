"""The copy of the backups, the customer's key, deletion protection, tags, and the security page's promises."""

import json
import re
from collections import Counter, defaultdict

import aws_cdk as cdk
import cdk_nag
import pytest
from aws_cdk import aws_kms as kms
from aws_cdk.assertions import Annotations, Match, Template

from etcd_aws.commands.copy_template import make_template
from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.rules import read_settings
from tests.infra.permissions import ACCOUNT, REGION, Call, Policies
from tests.infra.protected import COPY_KEY, FEATURES, KEY, PAGE, PROTECTED
from tests.support import key_policy
from tests.support.templates import (
    ROOT,
    check_app_with_cdk_nag,
    lint,
    make_stack,
    needed_by,
    of_type,
    only,
    synthesize,
    without_archives,
)

REVIEW = (ROOT / "docs" / "contributing" / "security-review.md").read_text(encoding="utf-8")
EVERYTHING = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}


@pytest.fixture(scope="module")
def stack():
    return make_stack(PROTECTED)


@pytest.fixture(scope="module")
def template(stack):
    return check_app_with_cdk_nag(stack.node.root)


def with_admins(template, *names):
    """Return the template's policies with more roles that may do everything."""
    roles = {name: {"Type": "AWS::IAM::Role", "Properties": {}} for name in names}
    policy = {"PolicyDocument": EVERYTHING, "Roles": [{"Ref": name} for name in names]}
    return Policies(
        {"Resources": template["Resources"] | roles | {"All": {"Type": "AWS::IAM::Policy", "Properties": policy}}}
    )


def test_the_key_encrypts_everything_that_holds_data_and_replaces_no_bucket_or_secret(template, tmp_path):
    plain = synthesize(FEATURES)
    for kind in ("S3::Bucket", "SecretsManager::Secret", "Logs::LogGroup", "SNS::Topic"):
        found, before = (of_type(without_archives(each), f"AWS::{kind}") for each in (template, plain))
        assert before
        assert before.keys() <= found.keys()
        assert [name for name, each in found.items() if KEY not in json.dumps(each)] == []
    volumes = only(template, "AWS::EC2::LaunchTemplate")["LaunchTemplateData"]["BlockDeviceMappings"]
    assert [each["Ebs"]["KmsKeyId"] for each in volumes] == [KEY]
    assert KEY not in json.dumps(of_type(template, "AWS::SQS::Queue"))
    lint(template, tmp_path)


def test_each_role_that_reads_or_writes_encrypted_data_may_use_the_key(template):
    uses = actions_by_role(template)
    del uses["Rehearsal"], uses["WayOut"]  # they read only etcd's archive, which the key does not encrypt
    for role, actions in uses.items():
        assert ("kms:Decrypt" in actions) is any(
            re.match("s3:GetObject|secretsmanager:Get", each) for each in actions
        ), role
    assert all("kms:GenerateDataKey" in uses[role] for role in ("Backups", "Certificates"))


def test_each_role_with_a_log_may_use_the_key_through_cloudwatch_logs_only(template):
    functions = of_type(template, "AWS::Lambda::Function").values()
    roles = [function["Properties"]["Role"]["Fn::GetAtt"][0] for function in functions]
    roles += [name for name in of_type(template, "AWS::IAM::Role") if name.startswith("Members")]
    calls = [
        Call(
            role,
            action,
            KEY,
            allowed=service == "logs",
            context={"kms:ViaService": f"{service}.{REGION}.amazonaws.com"},
        )
        for role in roles
        for action in ("kms:GenerateDataKey", "kms:Decrypt")
        for service in ("logs", "ec2")
    ]
    assert Policies(template).wrong(calls) == []


def test_the_manuals_key_policy_names_no_role_that_a_new_account_lacks():
    assert [each["Sid"] for each in key_policy.DOCUMENTED if ":role/" in json.dumps(each["Principal"])] == []


def test_the_key_is_checked_before_the_vpc_is_created(template):
    (key_check,), (vpc,) = of_type(template, "Custom::EtcdKeyCheck"), of_type(template, "AWS::EC2::VPC")
    assert key_check in needed_by(template, vpc)


def test_a_key_of_the_same_app_gets_its_policy_and_protection_covers_the_whole_stack():
    stack = cdk.Stack(cdk.App(context={"aws:cdk:bundling-stacks": []}), "App")
    EtcdCluster(stack, "Orders", kms_key=kms.Key(stack, "Key"), deletion_protection=True)
    policy = json.dumps(only(Template.from_stack(stack).to_json(), "AWS::KMS::Key")["KeyPolicy"])
    assert all(each in policy for each in ("logs.", "cloudwatch.amazonaws.com", "AWSServiceRoleForAutoScaling"))
    assert stack.termination_protection
    Annotations.from_stack(stack).has_info("*", Match.string_like_regexp("protects the whole stack"))


def test_tags_are_applied_to_all_taggable_resources_and_to_instances_and_volumes(template):
    untagged = {each["Type"] for each in template["Resources"].values() if '"cost center"' not in json.dumps(each)}
    cannot = (
        "Custom::.*|.*(Policy|Permission|Subscription|Ingress|Egress|Association|Attachment|::Route|InstanceProfile)"
    )
    assert {each for each in untagged if not re.fullmatch(cannot, each)} == set()
    specified = only(template, "AWS::EC2::LaunchTemplate")["LaunchTemplateData"]["TagSpecifications"]
    tag = {"Key": "cost center", "Value": "42"}
    assert {each["ResourceType"] for each in specified if tag in each["Tags"]} == {"instance", "volume"}


def test_a_tag_without_a_value_is_left_off_the_types_that_refuse_it_and_null_gets_a_notice(tmp_path):
    stack = make_stack({"etcd:tags": {"stage": "", "team": None}, "etcd:maintenance_window": "Sun 3:00"})
    (artifact,) = stack.node.root.synth().stacks
    template = dict(artifact.template)

    def types_with(key, value):
        tag = json.dumps({"Key": key, "Value": value})
        return {resource["Type"] for resource in template["Resources"].values() if tag in json.dumps(resource)}

    lint(template, tmp_path)
    refusing_types = {"AWS::CloudWatch::Dashboard", "AWS::Scheduler::ScheduleGroup"}
    assert types_with("team", "null") - types_with("stage", "") == refusing_types
    (notice,) = (message for message in artifact.messages if "the value of team is null" in message.entry.data)
    assert notice.level.name == "INFO"


@pytest.mark.parametrize("tags", [{"a": None, "b": "null"}, ' {"a": null, "b": "null"}'])
def test_null_becomes_a_string_and_is_told_apart_from_that_string(tags):
    settings = read_settings({"etcd:tags": tags})

    assert settings.tag_values == {"a": "null", "b": "null"}
    assert settings.null_tags == ["a"]


@pytest.mark.parametrize(
    "tags", ["a=1, b=x=y", ["a=1", "b=x=y"], {"a": 1, "b": "x=y"}, '{"a": 1, "b": "x=y"}', "a = 1,b=x=y"]
)
def test_common_spellings_of_tags_are_accepted(tags):
    assert read_settings({"etcd:tags": tags}).tag_values == {"a": "1", "b": "x=y"}


@pytest.mark.parametrize(
    ("given", "key"),
    [
        *(
            ({"tags": each}, "tags")
            for each in ("team", "a=1,a=2", "Name=x", "aws:x=y", {"a": "1,b=2"}, f"{'k' * 129}=")
        ),
        ({"backup_copy": "copy", "kms_key": KEY}, "backup_copy_kms_key"),
        ({"backup_copy": "copy", "backup_copy_kms_key": KEY}, "backup_copy_kms_key"),
        ({"backup_copy": "copy", "backup_bucket": "earlier"}, "backup_copy"),
        ({"backup_copy": "copy", "backup_interval_min": 0}, "backup_copy"),
    ],
)
def test_settings_that_cannot_work_are_refused(given, key):
    with pytest.raises(SettingsError, match=f"^etcd:{key}: got"):
        read_settings({f"etcd:{name}": value for name, value in given.items()})


def test_encrypted_snapshots_are_replicated_and_nobody_can_delete_a_snapshot(template, stack):
    buckets = of_type(without_archives(template), "AWS::S3::Bucket")
    (name,) = (name for name, each in buckets.items() if "ReplicationConfiguration" in each["Properties"])
    (rule,) = buckets[name]["Properties"]["ReplicationConfiguration"]["Rules"]
    assert rule["SourceSelectionCriteria"] == {"SseKmsEncryptedObjects": {"Status": "Enabled"}}
    assert rule["Destination"]["EncryptionConfiguration"] == {"ReplicaKmsKeyID": COPY_KEY}
    assert stack.termination_protection
    policies = with_admins(template, "Operator", "Admin")
    bucket, deletions = policies.arn(name), ("s3:DeleteObject", "s3:DeleteObjectVersion", "s3:UpdateObjectEncryption")
    calls = [
        Call("BackupsBucketCopy", "s3:GetObjectVersionForReplication", f"{bucket}/daily.db"),
        Call("BackupsBucketCopy", "s3:GetObjectRetention", f"{bucket}/daily.db"),
        Call("BackupsBucketCopy", "s3:GetObjectLegalHold", f"{bucket}/daily.db"),
        Call("BackupsBucketCopy", "kms:GenerateDataKey", KEY, context={"kms:ViaService": f"s3.{REGION}.amazonaws.com"}),
        Call("BackupsBucketCopy", "s3:ReplicateObject", "arn:aws:s3:::the-copy/daily.db"),
        Call("BackupsBucketCopy", "s3:ReplicateDelete", "arn:aws:s3:::the-copy/daily.db", allowed=False),
        *(Call("Operator", action, f"{bucket}/daily.db") for action in ("s3:GetObjectVersion", "s3:PutObject")),
        *(
            Call(role, action, f"{policies.arn(each)}/daily.db", allowed=False)
            for role in ("Operator", "Admin")
            for action in deletions
            for each in buckets
        ),
        # The stack updates the bucket, and its owner can delete it on purpose.
        *(Call("Admin", f"s3:{each}", bucket) for each in ("PutLifecycleConfiguration", "DeleteBucketPolicy")),
    ]
    assert policies.wrong(calls) == []


def test_only_the_signer_reads_and_writes_the_ca_and_cloudformation_can_manage_its_secret(template):
    policies = with_admins(template, "Admin")
    (secret,) = policies.arns("AWS::SecretsManager::Secret", "CertificatesCa")
    by_id = {"secretsmanager:VersionId": "certificate-authority-generation-0001"}
    managing = ("DescribeSecret", "GetSecretValue", "UpdateSecret", "TagResource", "PutResourcePolicy", "DeleteSecret")
    calls = [
        Call("CertificatesFunction", "secretsmanager:GetSecretValue", secret, context=by_id),
        Call("CertificatesFunction", "secretsmanager:PutSecretValue", secret),
        *(
            Call("Admin", "secretsmanager:GetSecretValue", secret, allowed=False, context=context)
            for context in (by_id, {"secretsmanager:VersionStage": "generation-1"})
        ),
        *(
            Call("Admin", f"secretsmanager:{each}", secret, allowed=False)
            for each in ("PutSecretValue", "UpdateSecretVersionStage", "RotateSecret")
        ),
        *(Call("Admin", f"secretsmanager:{each}", secret) for each in managing),
    ]
    assert policies.wrong(calls) == []


def test_a_role_that_may_read_all_secrets_reads_the_functions_password(template):
    """The schema of AWS::SecretsManager::Secret lists GetSecretValue for an update, so the stack cannot deny it."""
    policies = with_admins(template, "Admin")
    (secret,) = policies.arns("AWS::SecretsManager::Secret", "ClientsUseretcdaws")
    assert policies.wrong([Call("Admin", "secretsmanager:GetSecretValue", secret)]) == []
    assert "Anyone who can read or write the secret `etcd-aws-cluster/CLUSTER/users/etcd-aws`" in PAGE


@pytest.mark.parametrize("options", [{"has_key": False, "lock_days": 0}, {"has_key": True, "lock_days": 35}])
def test_the_template_of_the_copy_is_valid(options, tmp_path):
    copy = make_template("orders", ACCOUNT, "recovery", **options)
    lint(copy, tmp_path)
    assert ("ObjectLockConfiguration" in only(copy, "AWS::S3::Bucket")) is options["has_key"]


def actions_by_role(template):
    """Return what each role may do, by the name of its construct, without what only describes, lists or logs."""
    found = defaultdict(set)
    for policy in (each["Properties"] for each in of_type(template, "AWS::IAM::Policy").values()):
        statements = policy["PolicyDocument"]["Statement"]
        listed = [each["Action"] for each in statements if '"logs.' not in json.dumps(each.get("Condition"))]
        actions = {action for each in listed for action in ([each] if isinstance(each, str) else each)}
        for role in policy["Roles"]:
            name = re.sub(r"^(Dns).*|(Function)*(Service)?Role[0-9A-F]{8}$", r"\1", role["Ref"])
            found[name] |= {each for each in actions if not re.search(":(Describe|List)|^(logs|sqs):", each)}
    return found


def test_the_manuals_access_table_matches_the_template(template):
    rows = re.findall(r"^\| [^|]*\(`(\w+)`\) \|.*\| (.*) \|$", PAGE, re.MULTILINE)
    assert {name: set(re.findall("`(.*?)`", actions)) for name, actions in rows} == actions_by_role(template)
    roles = of_type(template, "AWS::IAM::Role")
    managed = {name for name, each in roles.items() if each["Properties"].get("ManagedPolicyArns")}
    functions = (each["Properties"] for each in of_type(template, "AWS::Lambda::Function").values())
    assert managed == {each["Role"]["Fn::GetAtt"][0] for each in functions if "VpcConfig" in each}


def test_the_page_lists_each_nist_finding_with_its_count(stack):
    found = cdk_nag.NIST80053R5Checks().validate_scope(stack.node.root).violations
    counts = Counter({each.rule_name.rpartition("-")[2]: len(each.violating_resources) for each in found})
    assert {name: int(count) for name, count in re.findall(r"^\| `(\w+)` \| (\d+) \|", REVIEW, re.MULTILINE)} == counts

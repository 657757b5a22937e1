"""Encryption with the customer's KMS key.

Also tests infra/etcd_aws_cdk/parts/key_check.py.
"""

import json
import re

import aws_cdk as cdk
from aws_cdk import aws_kms as kms
from aws_cdk.assertions import Annotations, Match, Template

from etcd_aws_cdk import EtcdCluster
from tests.infra.permissions import REGION, IamCall, Policies
from tests.infra.protected import FEATURES, KEY, actions_by_role
from tests.support import key_policy
from tests.support.templates import lint, needed_by, of_type, only, synthesize, without_archives


def test_the_key_encrypts_everything_that_holds_data_and_replaces_no_bucket_or_secret(protected_template, tmp_path):
    plain = synthesize(FEATURES)
    for kind in ("S3::Bucket", "SecretsManager::Secret", "Logs::LogGroup", "SNS::Topic"):
        found, before = (of_type(without_archives(each), f"AWS::{kind}") for each in (protected_template, plain))
        assert before
        assert before.keys() <= found.keys()
        assert [name for name, each in found.items() if KEY not in json.dumps(each)] == []
    volumes = only(protected_template, "AWS::EC2::LaunchTemplate")["LaunchTemplateData"]["BlockDeviceMappings"]
    assert [each["Ebs"]["KmsKeyId"] for each in volumes] == [KEY]
    assert KEY not in json.dumps(of_type(protected_template, "AWS::SQS::Queue"))
    lint(protected_template, tmp_path)


def test_each_role_that_reads_or_writes_encrypted_data_may_use_the_key(protected_template):
    uses = actions_by_role(protected_template)
    del uses["Rehearsal"], uses["WayOut"]  # they read only etcd's archive, which the key does not encrypt
    for role, actions in uses.items():
        assert ("kms:Decrypt" in actions) is any(
            re.match("s3:GetObject|secretsmanager:Get", each) for each in actions
        ), role
    assert all("kms:GenerateDataKey" in uses[role] for role in ("Backups", "Certificates"))


def test_each_role_with_a_log_may_use_the_key_through_cloudwatch_logs_only(protected_template):
    functions = of_type(protected_template, "AWS::Lambda::Function").values()
    roles = [function["Properties"]["Role"]["Fn::GetAtt"][0] for function in functions]
    roles += [name for name in of_type(protected_template, "AWS::IAM::Role") if name.startswith("Members")]
    calls = [
        IamCall(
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
    assert Policies(protected_template).mismatches(calls) == []


def test_the_manuals_key_policy_names_no_role_that_a_new_account_lacks():
    assert [each["Sid"] for each in key_policy.DOCUMENTED if ":role/" in json.dumps(each["Principal"])] == []


def test_the_key_is_checked_before_the_vpc_is_created(protected_template):
    (key_check,), (vpc,) = (
        of_type(protected_template, "Custom::EtcdKeyCheck"),
        of_type(protected_template, "AWS::EC2::VPC"),
    )
    assert key_check in needed_by(protected_template, vpc)


def test_a_key_of_the_same_app_gets_its_policy_and_protection_covers_the_whole_stack():
    stack = cdk.Stack(cdk.App(context={"aws:cdk:bundling-stacks": []}), "App")
    EtcdCluster(stack, "Orders", kms_key=kms.Key(stack, "Key"), deletion_protection=True)
    policy = json.dumps(only(Template.from_stack(stack).to_json(), "AWS::KMS::Key")["KeyPolicy"])
    assert all(each in policy for each in ("logs.", "cloudwatch.amazonaws.com", "AWSServiceRoleForAutoScaling"))
    assert stack.termination_protection
    Annotations.from_stack(stack).has_info("*", Match.string_like_regexp("deletion of the whole stack"))

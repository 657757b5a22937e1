"""Tags, the protection of secrets, and the security pages' promises."""

import json
import re
from collections import Counter

import cdk_nag
import pytest

from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cdk.settings.rules import read_settings
from lab.paths import ROOT
from tests.infra.permissions import IamCall
from tests.infra.protected import KEY, PAGE, PROTECTED, actions_by_role, with_admins
from tests.support.templates import lint, make_stack, of_type, only, synthesize

ROLES_PAGE = (ROOT / "docs" / "roles.md").read_text(encoding="utf-8")
REVIEW = (ROOT / "docs" / "contributing" / "security-review.md").read_text(encoding="utf-8")


def test_tags_are_applied_to_all_taggable_resources_and_to_instances_and_volumes(protected_template):
    untagged = {
        each["Type"] for each in protected_template["Resources"].values() if '"cost center"' not in json.dumps(each)
    }
    cannot = (
        "Custom::.*|.*(Policy|Permission|Subscription|Ingress|Egress|Association|Attachment|::Route|InstanceProfile)"
    )
    assert {each for each in untagged if not re.fullmatch(cannot, each)} == set()
    specified = only(protected_template, "AWS::EC2::LaunchTemplate")["LaunchTemplateData"]["TagSpecifications"]
    tag = {"Key": "cost center", "Value": "42"}
    assert {each["ResourceType"] for each in specified if tag in each["Tags"]} == {"instance", "volume"}


def test_a_tag_without_a_value_is_left_off_the_types_that_refuse_it(tmp_path):
    stack = make_stack({"etcd:tags": {"stage": "", "team": "shop"}, "etcd:maintenance_window": "Sun 3:00"})
    (artifact,) = stack.node.root.synth().stacks
    template = dict(artifact.template)

    def types_with(key, value):
        tag = json.dumps({"Key": key, "Value": value})
        return {resource["Type"] for resource in template["Resources"].values() if tag in json.dumps(resource)}

    lint(template, tmp_path)
    refusing_types = {"AWS::CloudWatch::Dashboard", "AWS::Scheduler::ScheduleGroup"}
    assert types_with("team", "shop") - types_with("stage", "") == refusing_types


@pytest.mark.parametrize("tags", [{"a": None, "b": "null"}, ' {"a": null, "b": "null"}'])
def test_a_tag_whose_value_is_null_is_not_set(tags):
    assert read_settings({"etcd:tags": tags}).tag_values == {"b": "null"}


@pytest.mark.parametrize(
    "tags", ["a=1, b=x=y", ["a=1", "b=x=y"], {"a": 1, "b": "x=y"}, '{"a": 1, "b": "x=y"}', "a = 1,b=x=y"]
)
def test_common_spellings_of_tags_are_accepted(tags):
    assert read_settings({"etcd:tags": tags}).tag_values == {"a": "1", "b": "x=y"}


def test_a_tag_with_a_forbidden_character_is_refused_with_the_allowed_characters():
    with pytest.raises(SettingsError, match=re.escape("only letters, digits, spaces and _ . : / + @ -")):
        read_settings({"etcd:tags": {"team": "R&D"}})


def test_a_tag_may_have_each_character_that_the_refusal_names():
    key = "a1 _.:/+@-"
    assert read_settings({"etcd:tags": {key: f"{key}="}}).tag_values == {key: f"{key}="}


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


def test_only_the_signer_reads_and_writes_the_ca_and_cloudformation_can_manage_its_secret(protected_template):
    policies = with_admins(protected_template, "Admin")
    (secret,) = policies.arns("AWS::SecretsManager::Secret", "CertificatesCa")
    by_id = {"secretsmanager:VersionId": "certificate-authority-generation-0001"}
    managing = ("DescribeSecret", "GetSecretValue", "UpdateSecret", "TagResource", "PutResourcePolicy", "DeleteSecret")
    calls = [
        IamCall("CertificatesFunction", "secretsmanager:GetSecretValue", secret, context=by_id),
        IamCall("CertificatesFunction", "secretsmanager:PutSecretValue", secret),
        *(
            IamCall("Admin", "secretsmanager:GetSecretValue", secret, allowed=False, context=context)
            for context in (by_id, {"secretsmanager:VersionStage": "generation-1"})
        ),
        *(
            IamCall("Admin", f"secretsmanager:{each}", secret, allowed=False)
            for each in ("PutSecretValue", "UpdateSecretVersionStage", "RotateSecret")
        ),
        *(IamCall("Admin", f"secretsmanager:{each}", secret) for each in managing),
    ]
    assert policies.mismatches(calls) == []


def test_a_role_that_may_read_all_secrets_reads_the_functions_password(protected_template):
    """The schema of AWS::SecretsManager::Secret lists GetSecretValue for an update, so the stack cannot deny it."""
    policies = with_admins(protected_template, "Admin")
    (secret,) = policies.arns("AWS::SecretsManager::Secret", "ClientsUseretcdaws")
    assert policies.mismatches([IamCall("Admin", "secretsmanager:GetSecretValue", secret)]) == []
    threat_model = PAGE.partition("## Threat model")[2].partition("\n#")[0]
    assert "`etcd-aws-cluster/CLUSTER/users/etcd-aws`" in threat_model


def test_the_manuals_access_table_matches_the_template():
    template = synthesize(PROTECTED | as_context(production=True) | {"etcd:maintenance_window": "Sun 3:00"})

    rows = re.findall(r"^\| [^|]*\(`(\w+)`\) \|.*\| (.*) \|$", ROLES_PAGE, re.MULTILINE)
    assert {name: set(re.findall("`(.*?)`", actions)) for name, actions in rows} == actions_by_role(template)
    roles = of_type(template, "AWS::IAM::Role")
    managed = {name for name, each in roles.items() if each["Properties"].get("ManagedPolicyArns")}
    functions = (each["Properties"] for each in of_type(template, "AWS::Lambda::Function").values())
    assert managed == {each["Role"]["Fn::GetAtt"][0] for each in functions if "VpcConfig" in each}


def test_the_page_lists_each_nist_finding_with_its_count(protected_stack):
    found = cdk_nag.NIST80053R5Checks().validate_scope(protected_stack.node.root).violations
    counts = Counter({each.rule_name.rpartition("-")[2]: len(each.violating_resources) for each in found})
    assert {name: int(count) for name, count in re.findall(r"^\| `(\w+)` \| (\d+) \|", REVIEW, re.MULTILINE)} == counts

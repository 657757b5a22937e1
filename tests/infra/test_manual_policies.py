"""The manual's policy for the S3 endpoint and its Deny policy, compared with the template."""

import re
from collections import defaultdict
from fnmatch import fnmatchcase

import pytest

from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.names import stack_name
from lab.paths import ROOT
from tests.infra.permissions import ACCOUNT, REGION, Policies
from tests.infra.protected import PROTECTED
from tests.support.grants import grants_of
from tests.support.manual_policies import policy_in
from tests.support.templates import ENDPOINTS, of_type, only, synthesize

FLATCAR = {
    "etcd:operating_system": "flatcar",
    "etcd:ami_id": "ami-0123456789abcdef0",
    "etcd:agent_image": f"s3://own-agent/agent.tar@sha256:{'0' * 64}",
}
ROW_OF_BUCKET = {
    "cdk-.*": "cdk-…-assets-…",
    "ArchivesBucket.{8}": "…-archivesbucket…",
    "BackupsBucket.{8}": "…-backupsbucket…",
    "BackupsBucketOfChanges.{8}": "…-backupsbucketofchanges…",
    "archives": "etcd:etcd_url",
    "own-agent": "etcd:agent_image",
}
"""For a pattern of each bucket's name in the template: the first name in its row of the manual's table."""
BUCKETS_OF_AWS = {"cloudformation-custom-resource-response-…", "al2023-repos-REGION-…"}
"""Requests to these are anonymous or presigned by AWS, so no role has a statement for them."""

OPEN_FUNCTIONS = {
    Handler.CONTROLLER: "it acts only on what it observes itself",
    Handler.STATUS: "it only reads",
    Handler.BACKUP: "operators call it, and its role can delete no snapshot",
    Handler.SIGNER: "clients call it, and it checks who they are",
    Handler.EGRESS_CHECK: "it only downloads etcd's archive",
    Handler.KEY_CHECK: "it only reads a key's policy",
}
"""Why the Deny policy lets others invoke a function."""
MAX_FUNCTION_NAME_LENGTH = 64


def roles_in_vpc(template):
    """Return the logical ids of the roles whose requests pass through the VPC's endpoints."""
    functions = (resource["Properties"] for resource in of_type(template, "AWS::Lambda::Function").values())
    roles = {function["Role"]["Fn::GetAtt"][0] for function in functions if "VpcConfig" in function}
    (members_role,) = only(template, "AWS::IAM::InstanceProfile")["Roles"]
    return roles | {members_role["Ref"]}


def s3_grants_in_vpc(template):
    roles = roles_in_vpc(template)
    for resource in of_type(template, "AWS::IAM::Policy").values():
        for role in roles & {reference["Ref"] for reference in resource["Properties"]["Roles"]}:
            document = Policies(template).resolved(resource["Properties"]["PolicyDocument"])
            yield from (grant for grant in grants_of(role, document) if grant.action.startswith("s3:"))


def row_of(arn):
    bucket = arn.removeprefix("arn:aws:s3:::").partition("/")[0]
    return next((row for pattern, row in ROW_OF_BUCKET.items() if re.fullmatch(pattern, bucket)), bucket)


def test_the_table_for_the_s3_endpoint_has_what_the_roles_in_the_vpc_may_do():
    granted = defaultdict(set)
    for context in (PROTECTED, ENDPOINTS, FLATCAR):
        for grant in s3_grants_in_vpc(synthesize(context)):
            granted[row_of(grant.resource)].add(grant.action)

    page = (ROOT / "docs" / "network.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| [^|`]*`(.*?)`[^|]* \| (`s3:.*?) \|", page, re.MULTILINE)
    listed = {bucket: set(re.findall("`(.*?)`", actions)) for bucket, actions in rows}

    assert listed.keys() >= BUCKETS_OF_AWS
    assert {bucket: actions for bucket, actions in listed.items() if bucket not in BUCKETS_OF_AWS} == granted


def generated_name(stack, logical_id):
    """Return the name that CloudFormation gives a function. It shortens the longer part, or both equally."""
    suffix = "0123456789ab"
    while len(f"{stack}-{logical_id}-{suffix}") > MAX_FUNCTION_NAME_LENGTH:
        if len(stack) > len(logical_id):
            stack = stack[:-1]
        else:
            logical_id = logical_id[:-1]
    return f"{stack}-{logical_id}-{suffix}"


@pytest.mark.parametrize("cluster", ["etcd", "x" * 63], ids=["short name", "longest name"])
def test_the_deny_policy_covers_each_function_that_is_not_open_on_purpose(cluster):
    statements = policy_in("Keep other people out")["Statement"]
    (denial,) = (statement for statement in statements if statement["Action"] == "lambda:InvokeFunction")

    handlers_by_verdict = defaultdict(set)
    for logical_id, resource in of_type(synthesize(PROTECTED), "AWS::Lambda::Function").items():
        function = resource["Properties"]
        name = function.get("FunctionName") or generated_name(stack_name(cluster), logical_id)
        arn = f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{name}"
        is_denied = any(fnmatchcase(arn, pattern) for pattern in denial["Resource"])
        handlers_by_verdict[is_denied].add(function["Handler"])

    assert handlers_by_verdict == {False: set(OPEN_FUNCTIONS), True: set(Handler) - set(OPEN_FUNCTIONS)}

"""The probes' stack has what an organization may require of a launch."""

import json

import pytest

from acceptance.probe_stack import ProbeStack
from acceptance.probe_template import group_resources
from etcd_aws_cdk.settings.rules import read_settings

KEY = "arn:aws:kms:eu-north-1:111122223333:key/11111111-1111-1111-1111-111111111111"


def requests_with(account, context):
    """Return the requests of a creation and an update."""
    stack = ProbeStack(account, read_settings(context))
    stack.begin_creation(group_resources())
    stack.begin_update(group_resources())
    return account.aws.create_stack.call_args.kwargs, account.aws.update_stack.call_args.kwargs


def launch_of(request):
    return json.loads(request["TemplateBody"])["Resources"]["Template"]["Properties"]["LaunchTemplateData"]


def test_the_stack_its_instances_and_their_volumes_get_the_users_tags(account):
    team = {"Key": "team", "Value": "orders"}
    without_value = {"Key": "audited", "Value": ""}
    for request in requests_with(account, {"etcd:tags": "team=orders,audited="}):
        assert request["Tags"] == [team]
        tags = {entry["ResourceType"]: entry["Tags"] for entry in launch_of(request)["TagSpecifications"]}
        assert tags == {"instance": [team, without_value], "volume": [team, without_value]}


@pytest.mark.parametrize(
    ("context", "key"), [({}, None), ({"etcd:volume_kms_key": KEY}, KEY), ({"etcd:kms_key": KEY}, KEY)]
)
def test_the_volume_is_encrypted_with_the_members_key(account, context, key):
    for request in requests_with(account, context):
        (device,) = launch_of(request)["BlockDeviceMappings"]
        assert device["Ebs"]["Encrypted"]
        assert device["Ebs"].get("KmsKeyId") == key

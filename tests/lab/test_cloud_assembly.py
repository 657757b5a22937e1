"""The lab's own way to deploy has the same results as ``cdk deploy``."""

import json

import pytest

from lab import Lab
from lab.deployment import ACCOUNT, REGION, CdkDeployer, create_toolkit_stack
from lab.paths import LabError

BUCKET = f"cdk-hnb659fds-assets-{ACCOUNT}-{REGION}"
ROLE = f"role/cdk-hnb659fds-cfn-exec-role-{ACCOUNT}-{REGION}"
VALUE = {"Type": "AWS::SSM::Parameter", "Properties": {"Name": "/value", "Type": "String", "Value": {"Ref": "Value"}}}
# The lab's Auto Scaling refuses this property.
FAILING = {"Type": "AWS::AutoScaling::AutoScalingGroup", "Properties": {"PlacementGroup": "x"}}
QUEUE = {"Type": "AWS::SQS::Queue"}


def write_app(folder, resources, default, is_protected):
    """Write what ``cdk synth`` would, for a stack with one parameter."""
    template = {"Parameters": {"Value": {"Type": "String", "Default": default}}, "Resources": resources}
    template_asset = {
        "source": {"path": "template.json", "packaging": "file"},
        "destinations": {"here": {"bucketName": BUCKET, "objectKey": f"{folder.name}.json"}},
    }
    stack = {
        "type": "aws:cloudformation:stack",
        "environment": f"aws://{ACCOUNT}/{REGION}",
        "dependencies": ["assets"],
        "properties": {
            "templateFile": "template.json",
            "stackTemplateAssetObjectUrl": f"s3://{BUCKET}/{folder.name}.json",
            "cloudFormationExecutionRoleArn": f"arn:${{AWS::Partition}}:iam::{ACCOUNT}:{ROLE}",
            "terminationProtection": is_protected,
            "tags": {"team": "orders"},
        },
    }
    assets = {"type": "cdk:asset-manifest", "properties": {"file": "assets.json"}}
    files = {
        "template.json": template,
        "assets.json": {"version": "36.0.0", "files": {folder.name: template_asset}},
        "manifest.json": {"version": "36.0.0", "artifacts": {"shop": stack, "assets": assets}},
    }

    folder.mkdir()
    for name, content in files.items():
        (folder / name).write_text(json.dumps(content))
    return folder


@pytest.mark.parametrize("way", ["cdk-cli", "api"])
def test_a_stack_fails_is_created_again_rolls_back_and_is_updated(way, tmp_path):
    with Lab(tmp_path / "lab") as lab:
        cloudformation = lab.client("cloudformation")
        create_toolkit_stack(cloudformation)
        deployer = CdkDeployer(lab.state.aws_endpoint, tmp_path / "cdk.log")

        def deploy(name, resources, *, default="first", is_protected=False):
            app = write_app(tmp_path / name, resources, default, is_protected)
            if way == "api":
                deployer.deploy_through_api(app, lab.client)
            else:
                deployer.deploy(app)

        def stack():
            return cloudformation.describe_stacks(StackName="shop")["Stacks"][0]

        with pytest.raises(LabError, match=r"_FAILED .*PlacementGroup not simulated"):
            deploy("failed-creation", {"Group": FAILING})
        assert stack()["StackStatus"] == "ROLLBACK_COMPLETE"

        deploy("creation", {"Stored": VALUE})
        assert stack()["StackStatus"] == "CREATE_COMPLETE"
        assert stack()["RoleARN"] == f"arn:aws:iam::{ACCOUNT}:{ROLE}"
        assert stack()["Tags"] == [{"Key": "team", "Value": "orders"}]

        deploy("only-protection", {"Stored": VALUE}, is_protected=True)
        assert stack()["StackStatus"] == "CREATE_COMPLETE"
        assert stack()["EnableTerminationProtection"]

        with pytest.raises(LabError, match=r"_FAILED .*PlacementGroup not simulated"):
            deploy("failed-update", {"Stored": VALUE, "Group": FAILING}, is_protected=True)
        assert stack()["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"

        deploy("update", {"Stored": VALUE, "Queue": QUEUE}, default="second")
        assert stack()["StackStatus"] == "UPDATE_COMPLETE"
        assert not stack()["EnableTerminationProtection"]
        assert lab.ssm.get_parameter(Name="/value")["Parameter"]["Value"] == "first", "parameters keep their values"

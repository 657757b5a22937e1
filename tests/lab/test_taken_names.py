"""The lab's CloudFormation refuses a second resource of the same name, and its rollback keeps the first."""

import json

import pytest

from lab import Lab
from tests.lab.waiting import SETTLE_S

NAME = "orders"
RESOURCES = {
    "AWS::SecretsManager::Secret": (
        {"Name": NAME, "GenerateSecretString": {}},
        lambda lab: lab.client("secretsmanager").get_secret_value(SecretId=NAME)["SecretString"],
    ),
    "AWS::Lambda::Function": (
        {"FunctionName": NAME, "Code": {"ZipFile": "pass"}},
        lambda lab: lab.client("lambda").get_function_configuration(FunctionName=NAME)["RevisionId"],
    ),
    "AWS::Logs::LogGroup": (
        {"LogGroupName": NAME},
        lambda lab: lab.client("logs").describe_log_groups(logGroupNamePrefix=NAME)["logGroups"][0],
    ),
}
"""The properties of each type, and how to read the resource."""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("lab"), simulated_hosts=False) as lab:
        yield lab


@pytest.mark.parametrize("resource_type", RESOURCES)
def test_a_new_logical_id_with_the_same_name_is_rolled_back(lab, resource_type):
    properties, read = RESOURCES[resource_type]
    cloudformation = lab.client("cloudformation")
    stack = resource_type.rpartition(":")[2]

    def final_status():
        status = cloudformation.describe_stacks(StackName=stack)["Stacks"][0]["StackStatus"]
        return None if status.endswith("_IN_PROGRESS") else status

    def deploy(operation, logical_id):
        template = {"Resources": {logical_id: {"Type": resource_type, "Properties": properties}}}
        operation(StackName=stack, TemplateBody=json.dumps(template))
        return lab.wait_for(final_status, SETTLE_S, f"the deployment of {logical_id}")

    assert deploy(cloudformation.create_stack, "Old") == "CREATE_COMPLETE"
    before = read(lab)

    assert deploy(cloudformation.update_stack, "New") == "UPDATE_ROLLBACK_COMPLETE"
    assert read(lab) == before

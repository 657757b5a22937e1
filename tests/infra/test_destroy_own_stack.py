"""``destroy --stack`` with synthesized templates and real botocore.

Also tests etcd_aws/commands/destroy/stack_contents.py.
"""

import json
import re
from unittest.mock import Mock

import aws_cdk as cdk
import pytest
import yaml
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from aws_cdk import aws_lambda as lambda_
from aws_cdk.assertions import Template

from etcd_aws.__main__ import main
from etcd_aws_cdk import EtcdCluster
from etcd_aws_cluster.api.names import status_name
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_session import FakeSession, aws_error
from tests.support.templates import GROUP, make_app, of_type

NESTED_NAME = "Shop-Data-1A2B3C"
ROOT_ID = "arn:aws:cloudformation:eu-west-1:111122223333:stack/Root/1"
LONG_NAME = "orders-" + "x" * 50
FORMATS = pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump], ids=["JSON", "YAML"])


@pytest.fixture(scope="module")
def templates():
    """The parent only refers to the cluster ``orders``, which shares a nested stack with a second cluster."""
    parent = cdk.Stack(make_app(), "Shop")
    nested = cdk.NestedStack(parent, "Data")
    vpc = ec2.Vpc(parent, "Vpc")
    orders = EtcdCluster(nested, "Orders", cluster_name="orders", vpc=vpc, session_manager=True)
    EtcdCluster(nested, "Second", cluster_name=LONG_NAME, vpc=vpc)

    orders.grant_connect(iam.Role(parent, "Developers", assumed_by=iam.AccountRootPrincipal()))
    lambda_.CfnPermission(
        parent, "Monitor", function_name=status_name("orders"), action="lambda:InvokeFunction", principal="111122223333"
    )
    return {"parent": Template.from_stack(parent).to_json(), "nested": Template.from_stack(nested).to_json()}


def summary(logical_id, resource):
    properties = resource.get("Properties", {})
    physical_ids = {
        "AWS::Lambda::Function": properties.get("FunctionName"),
        GROUP: properties.get("AutoScalingGroupName"),
        "AWS::CloudFormation::Stack": f"arn:aws:cloudformation:eu-west-1:111122223333:stack/{NESTED_NAME}/1",
    }
    return {
        "LogicalResourceId": logical_id,
        "PhysicalResourceId": physical_ids.get(resource["Type"]) or logical_id,
        "ResourceType": resource["Type"],
        "ResourceStatus": "CREATE_COMPLETE",
    }


class Stack:
    """The stack ``Shop``, whose operator confirms each question. Auto Scaling reports no group."""

    def __init__(self, monkeypatch, capsys):
        self.description = {"StackId": "arn", "StackStatus": "CREATE_COMPLETE"}
        self.describe_root = Mock()
        self.body = ""
        self.resources = {}
        self.groups = []
        self.output_before_questions = []
        self._capsys = capsys
        monkeypatch.setattr("boto3.session.Session", lambda **_: FakeSession(self._respond))
        monkeypatch.setattr("builtins.input", self._confirm)

    @property
    def is_deleted(self):
        return self.description["StackStatus"] == "DELETE_COMPLETE"

    def deploy(self, template, dump=json.dumps):
        self.body = dump(template)
        self.resources = dict(template["Resources"])

    def destroy(self, cluster="orders"):
        """Return the command's error message."""
        exit_code = main(["destroy", cluster, "--stack", "Shop", "--profile", "staging"], FakeClock())
        assert exit_code == (0 if self.is_deleted else 2)
        return self._capsys.readouterr().err

    def _confirm(self, _question):
        self.output_before_questions.append(self._capsys.readouterr().out)
        return "orders"

    def _respond(self, operation, request):
        assert NESTED_NAME not in request.get("StackName", ""), "nested stacks are not searched"
        if request.get("StackName") == "etcd-aws-cluster-orders":
            raise aws_error("ValidationError", 400, "Stack does not exist")
        if request.get("StackName") == ROOT_ID:
            return {"Stacks": [self.describe_root()]}
        if operation.name == "DeleteStack":
            self.description["StackStatus"] = "DELETE_COMPLETE"
            return {}

        responses = {
            "DescribeStacks": {"Stacks": [self.description]},
            "GetTemplate": {"TemplateBody": self.body},
            "ListStackResources": {"StackResourceSummaries": [summary(*item) for item in self.resources.items()]},
            "ListImports": {"Imports": ["Web"]},
            "DescribeAutoScalingGroups": {"AutoScalingGroups": self.groups},
            "DescribeParameters": {"Parameters": [{"Name": "/etcd-aws-cluster/orders/record"}]},
            "GetCallerIdentity": {"Account": "111122223333"},
        }
        return responses[operation.name]


@pytest.fixture
def shop(monkeypatch, capsys):
    return Stack(monkeypatch, capsys)


@pytest.mark.parametrize(("template", "is_named"), [("nested", True), ("parent", False)])
def test_without_the_flag_the_error_names_the_stack_that_has_the_cluster(shop, templates, capsys, template, is_named):
    shop.deploy(templates[template])
    stack_id = "arn:aws:cloudformation:eu-west-1:111122223333:stack/Shop/1"
    shop.groups = [
        {"AutoScalingGroupName": "orders", "Tags": [{"Key": "aws:cloudformation:stack-id", "Value": stack_id}]}
    ]

    assert main(["destroy", "orders", "--yes"], FakeClock()) != 0

    assert ("etcd-aws destroy orders --stack Shop" in capsys.readouterr().err) is is_named
    assert not shop.is_deleted


@FORMATS
def test_the_parent_of_a_nested_cluster_is_refused_with_the_name_of_the_nested_stack(shop, templates, dump):
    shop.deploy(templates["parent"], dump)

    error = shop.destroy()

    assert "the stack Shop does not contain the cluster orders" in error
    assert NESTED_NAME in error
    assert not shop.is_deleted


@pytest.mark.parametrize(
    ("obstacle", "advice"),
    [
        ({"EnableTerminationProtection": True}, "disable its protection"),
        ({"Outputs": [{"ExportName": "A"}]}, "imports"),
    ],
)
@pytest.mark.parametrize("name", ["parent", "nested"])
def test_only_the_right_stack_gets_advice_on_removing_its_safeguards(shop, templates, name, obstacle, advice):
    shop.deploy(templates[name])
    shop.description |= obstacle

    assert (advice in shop.destroy()) == (name == "nested")
    assert not shop.is_deleted


@FORMATS
def test_a_stack_without_resources_is_recognized_by_the_clusters_whole_name(shop, templates, dump):
    shop.deploy(templates["nested"], dump)
    shop.resources.clear()

    assert "does not contain" in shop.destroy("order")
    shop.destroy()
    assert shop.is_deleted


def test_a_cluster_that_a_stuck_update_is_removing_is_recognized_by_its_function(shop, templates):
    shop.deploy(templates["nested"])
    shop.body = json.dumps({"Resources": {}})

    shop.destroy()

    assert shop.is_deleted


def test_other_clusters_and_nested_stacks_are_named_before_the_only_question(shop, templates):
    shop.deploy(templates["nested"])
    shop.resources |= templates["parent"]["Resources"]

    shop.destroy()

    (plan,) = shop.output_before_questions
    assert re.findall(r"also deletes .*the cluster ([\w-]+)", plan) == [LONG_NAME]
    assert NESTED_NAME in plan
    assert shop.is_deleted


def test_another_cluster_is_named_even_if_its_group_is_not_in_the_stack(shop, templates):
    shop.deploy(templates["nested"])
    for logical_id in of_type(templates["nested"], GROUP):
        del shop.resources[logical_id]

    shop.destroy()

    (plan,) = shop.output_before_questions
    assert re.findall(r"controller of the cluster ([\w-]+)", plan) == [LONG_NAME]


def test_a_nested_stack_is_refused_while_its_root_is_protected(shop, templates):
    shop.deploy(templates["nested"])
    shop.description |= {"RootId": ROOT_ID, "ParentId": ROOT_ID}
    shop.describe_root.return_value = {"EnableTerminationProtection": True}

    assert "--no-enable-termination-protection --stack-name Root " in shop.destroy()
    assert not shop.is_deleted


def test_a_nested_stack_is_deleted_after_a_warning_even_if_its_root_cannot_be_read(shop, templates):
    shop.deploy(templates["nested"])
    shop.description |= {"RootId": ROOT_ID, "ParentId": ROOT_ID}
    shop.describe_root.side_effect = aws_error("AccessDenied", 403)

    shop.destroy()

    assert "its parent Root" in shop.output_before_questions[0]
    assert shop.is_deleted

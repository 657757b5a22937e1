"""Which deployments the preflight check refuses, because they would replace one cluster with another."""

from unittest.mock import Mock

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.deployment import preflight
from tests.support.aws_stubs import SESSION, asg

STACK_ID = "arn:aws:cloudformation:eu-west-1:111122223333:stack/Data/1"
PASSED = ("", "none")
CALLS = ["DescribeAutoScalingGroups", "DescribeLifecycleHooks", "DescribeStacks"]


class Aws:
    """Responds to boto3's clients. Each page of a listing has one group."""

    def __init__(self):
        self.stack_status = "UPDATE_IN_PROGRESS"
        self.denials_left = {}
        self._groups = []
        self._hooks = {}

    def add_group(
        self,
        name,
        *,
        stack_id=STACK_ID,
        logical_id="OrdersMembersGroupASG0A1B2C3D",
        hooks=("etcd-launch", "etcd-terminate"),
        **fields,
    ):
        tags = [
            {"Key": "aws:cloudformation:stack-id", "Value": stack_id},
            {"Key": "aws:cloudformation:logical-id", "Value": logical_id},
        ]
        self._groups += asg(AutoScalingGroupName=name, **{"Tags": tags, **fields})["AutoScalingGroups"]
        self._hooks[name] = [{"LifecycleHookName": hook} for hook in hooks]

    def respond(self, operation, request):
        if self.denials_left.get(operation):
            self.denials_left[operation] -= 1
            raise ClientError({"Error": {"Code": "AccessDenied"}}, operation)

        if operation == "DescribeStacks":
            return {"Stacks": [{"StackStatus": self.stack_status}]}
        if operation == "DescribeLifecycleHooks":
            return {"LifecycleHooks": self._hooks[request["AutoScalingGroupName"]]}
        if names := request.get("AutoScalingGroupNames"):
            return {"AutoScalingGroups": [group for group in self._groups if group["AutoScalingGroupName"] in names]}

        index = int(request.get("NextToken", 0))
        page = {"AutoScalingGroups": self._groups[index : index + 1]}
        if index + 1 < len(self._groups):
            page["NextToken"] = str(index + 1)
        return page


@pytest.fixture
def aws(monkeypatch):
    aws = Aws()
    monkeypatch.setattr("botocore.client.BaseClient._make_api_call", aws.respond)
    monkeypatch.setattr(preflight, "shared_session", lambda: SESSION)
    return aws


@pytest.fixture
def deploy(monkeypatch):
    """Run the account check of the cluster "shop" in a template with these clusters. Return problem and warnings."""

    def deploy(*clusters, request="Create"):
        respond = Mock()
        monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", respond)
        properties = {"AccountId": "111122223333", "Group": "shop"}
        if clusters:
            properties["Clusters"] = list(clusters)

        event = {"RequestType": request, "LogicalResourceId": "Account", "StackId": STACK_ID}
        preflight.handle(event | {"ResourceProperties": properties, "OldResourceProperties": properties}, None)
        return respond.call_args.kwargs["problem"], respond.call_args.kwargs["Warnings"]

    return deploy


CLUSTERS = {
    "running": {},
    "stopped": {"DesiredCapacity": 0},
    "deployed as a stack of its own": {"logical_id": "MembersGroupASGC8D656D4"},
    "without its launch hook": {"hooks": ["etcd-terminate"]},
}
OTHER_GROUPS = {
    "in another stack": {"stack_id": f"{STACK_ID}2"},
    "being deleted": {"Status": "Delete in progress"},
    "the user's own": {"logical_id": "WebASG0A1B2C3D", "hooks": []},
    "the user's own, with an id like ours": {"hooks": ["drain"]},
    "the user's own, attached": {"logical_id": "LegacyASG0A1B2C3D"},
    "in no stack": {"Tags": []},
}


@pytest.mark.parametrize("group", CLUSTERS.values(), ids=CLUSTERS)
def test_a_renamed_cluster_is_refused_with_both_names_and_the_remedies(aws, deploy, group):
    aws.add_group("orders", **group)

    problem, _ = deploy("shop")

    assert problem.startswith("This deployment would delete orders with all data, and create the empty cluster shop.")
    assert "To keep orders, restore" in problem
    assert "add shop in one deployment, and remove orders in the next" in problem
    assert "preflight=False" in problem


def test_the_refusal_names_all_removed_clusters_and_no_other(aws, deploy):
    for name in ("kept", "users", "orders"):
        aws.add_group(name)
    problem, _ = deploy("kept", "shop")
    assert "would delete orders and users with" in problem


@pytest.mark.parametrize("group", OTHER_GROUPS.values(), ids=OTHER_GROUPS)
def test_other_groups_are_ignored(aws, deploy, group):
    aws.add_group("orders", **group)
    assert deploy("shop") == PASSED


def test_a_second_cluster_passes(aws, deploy):
    aws.add_group("orders")
    assert deploy("orders", "shop") == PASSED


def test_an_upgrade_that_adds_the_check_may_remove_another_cluster(aws, deploy):
    aws.add_group("orders")
    aws.add_group("shop")
    assert deploy("shop") == PASSED


@pytest.mark.parametrize("request_type", ["Create", "Update", "Delete"])
def test_a_rollback_passes(aws, deploy, request_type):
    aws.add_group("orders")
    aws.stack_status = "UPDATE_ROLLBACK_IN_PROGRESS"
    assert deploy("shop", request=request_type) == PASSED


@pytest.mark.parametrize("request_type", ["Update", "Delete"])
def test_a_removal_alone_passes(aws, deploy, request_type):
    aws.add_group("orders")
    assert deploy("shop", request=request_type) == PASSED


def test_a_template_that_lists_no_clusters_is_not_checked(aws, deploy):
    aws.add_group("orders")
    assert deploy() == PASSED


@pytest.mark.usefixtures("slept")
@pytest.mark.parametrize("operation", CALLS)
def test_permissions_that_work_late_do_not_let_a_renaming_pass(aws, deploy, operation):
    aws.add_group("orders")
    aws.denials_left[operation] = 20
    problem, _ = deploy("shop")
    assert "would delete orders" in problem


@pytest.mark.usefixtures("slept")
@pytest.mark.parametrize("operation", CALLS)
def test_a_check_that_cannot_run_only_warns(aws, deploy, operation):
    aws.add_group("orders")
    aws.denials_left[operation] = float("inf")

    problem, warnings = deploy("shop")

    assert not problem
    assert warnings.startswith("Could not check whether this deployment deletes another cluster")
    assert operation in warnings

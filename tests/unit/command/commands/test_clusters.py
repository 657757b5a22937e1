"""``etcd-aws list``, and what all commands say of a cluster that does not exist."""

from __future__ import annotations

import json
from unittest.mock import Mock

import pytest

from etcd_aws.__main__ import main
from etcd_aws.errors import CommandError, NotFoundError
from tests.fakes.fake_functions import STATUS
from tests.support.aws_stubs import SESSION, asg, asg_instance, scripted
from tests.support.statuses import status
from tests.world import formed

PARAMETERS = ("orders/record", "users/record", "gone/record", "orders/generations/1", "users/pause")


@pytest.fixture(autouse=True)
def _region(monkeypatch):
    clients = {"ssm": SESSION.client("ssm"), "autoscaling": SESSION.client("autoscaling"), "lambda": None}
    session = Mock(region_name="eu-west-1", client=lambda name, **_: clients[name])
    monkeypatch.setattr("boto3.session.Session", lambda **_: session)
    groups = [
        *asg(asg_instance("i-1"), asg_instance("i-2", "Pending:Wait"), AutoScalingGroupName="orders")[
            "AutoScalingGroups"
        ],
        *asg(AutoScalingGroupName="users", DesiredCapacity=0)["AutoScalingGroups"],
        *asg(AutoScalingGroupName="web")["AutoScalingGroups"],
    ]
    with scripted(clients["ssm"]) as parameters, scripted(clients["autoscaling"]) as script:
        names = [{"Name": f"/etcd-aws-cluster/{name}"} for name in PARAMETERS]
        parameters.add_response("describe_parameters", {"Parameters": names})
        script.add_response("describe_auto_scaling_groups", {"AutoScalingGroups": groups})
        yield


@pytest.fixture
def _only_orders_answers(functions):
    found = status(formed())
    found["members"] = [{**each, "version": "3.7.4"} for each in found["members"]]

    def respond(call):
        if call.cluster != "orders":
            raise CommandError("denied")
        return found

    functions.respond(STATUS, respond)


@pytest.mark.usefixtures("_only_orders_answers")
def test_clusters_that_have_a_group_are_listed_with_health_and_version(capsys):
    assert main(["list"]) == 0
    printed = capsys.readouterr()
    assert printed.err == "etcd-aws: users: denied\n"
    assert printed.out.splitlines() == [
        "NAME    HEALTH   VERSION  INSTANCES",
        "orders  healthy  3.7.4    1 of 3",
        "users   unknown  -        0 of 0",
    ]


@pytest.mark.usefixtures("_only_orders_answers")
def test_the_list_is_available_as_json(capsys):
    assert main(["list", "--json"]) == 0
    rows = [(each["name"], each["health"], each["versions"]) for each in json.loads(capsys.readouterr().out)]
    assert rows == [("orders", "healthy", ["3.7.4"]), ("users", "unknown", [])]


@pytest.mark.parametrize(
    ("typed", "said"),
    [
        ("Orders", "there is no cluster Orders in eu-west-1. Did you mean orders?"),
        ("etcd-aws-cluster-users", "Did you mean users?"),
        ("shop", "This region has: orders, users"),
        ("gone", "any more. To restore its backups"),
        ("orders", "there is no function"),
    ],
)
def test_a_wrong_name_gets_a_suggestion(functions, typed, said, monkeypatch, capsys):
    functions.respond(STATUS, NotFoundError("there is no function"))
    monkeypatch.setattr("etcd_aws.commands.status.describe_rollback", lambda *_: None)
    assert main(["status", typed]) == 2
    assert said in capsys.readouterr().err

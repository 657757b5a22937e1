"""Which record ``etcd-aws repair-record`` writes. The rest is tested in the lab."""

from collections.abc import Mapping
from typing import Any

import pytest
from botocore.stub import ANY

from etcd_aws.client.repair import RepairClient
from etcd_aws.commands.repair_record.command import repair_record
from etcd_aws.errors import CommandError
from tests.fakes.fake_functions import FakeFunctions
from tests.support.aws_stubs import ARN, SESSION, asg, asg_instance, scripted

FOUND = {"wrong": "there is no record", "record": "good", "instances": ["i-1"], "group": ARN}


@pytest.mark.parametrize(
    ("changes", "instances", "problem"),
    [
        ({}, ["i-1"], ""),
        ({}, ["i-2"], ""),  # all were replaced
        ({}, [], "is starting"),
        ({"group": ""}, ["i-1"], ""),
        ({"group": ""}, ["i-2"], "none of the record's members"),
    ],
)
def test_only_the_record_of_this_cluster_is_written(
    monkeypatch: pytest.MonkeyPatch, changes: Mapping[str, Any], instances: list[str], problem: str
) -> None:
    refusal = refusal_of(monkeypatch, [{**FOUND, **changes}] * 2, instances, is_written=not problem)
    assert problem in refusal
    assert bool(problem) == bool(refusal)


def test_a_record_that_has_changed_meanwhile_is_not_overwritten(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "changed meanwhile" in refusal_of(monkeypatch, [FOUND, {**FOUND, "record": ""}], ["i-1"])


def refusal_of(
    monkeypatch: pytest.MonkeyPatch, found: list[Any], instances: list[str], *, is_written: bool = False
) -> str:
    """Repair a record. Return why that was refused; empty if it was written."""
    clients: Any = {name: SESSION.client(name) for name in ("autoscaling", "ssm", "lambda")}
    monkeypatch.setattr(SESSION, "client", lambda name, **_: clients[name])
    functions = FakeFunctions()
    functions.respond_in_turn("record", *found)
    functions.install(monkeypatch)
    groups = asg(*map(asg_instance, instances))
    monkeypatch.setattr(clients["autoscaling"], "describe_auto_scaling_groups", lambda **_: groups)
    with scripted(clients["ssm"]) as ssm:
        written = {"Name": "/etcd-aws-cluster/orders/record", "Value": "good", "Type": "String", "Tier": "Standard"}
        if is_written:
            ssm.add_response("put_parameter", {"Version": 2}, {**written, "Description": ANY, "Overwrite": True})
        try:
            repair_record(RepairClient(SESSION, "orders", ask=False))
        except CommandError as error:
            return str(error)
    return ""

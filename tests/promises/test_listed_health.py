"""Scripts page on the ``health`` and ``error`` of ``etcd-aws list``, so each failure keeps its values."""

import json
from unittest.mock import Mock

import pytest

from etcd_aws.__main__ import main
from etcd_aws.client.functions import Function
from etcd_aws.commands import clusters
from tests.support.statuses import status
from tests.world import formed

GROUP = {"AutoScalingGroupName": "etcd", "DesiredCapacity": 3, "Instances": []}


def kill(world, instance):
    world.etcd.kill(world.endpoint(instance))


def terminate(world, instance):
    kill(world, instance)
    world.group.lose(instance)


def freeze(world, instance):
    world.etcd.hang(world.endpoint(instance))


def cut_off_from_controller(world, instance):
    world.etcd.hide(world.endpoint(instance))


def cut_off_from_everybody(world, instance):
    cut_off_from_controller(world, instance)
    world.etcd.partition(world.endpoint(instance))


@pytest.mark.parametrize(
    ("failure", "failed_members", "expected"),
    [
        (kill, 0, ("healthy", "")),
        (kill, 1, ("degraded", "")),
        (freeze, 1, ("degraded", "")),
        (kill, 2, ("unavailable", "")),
        (terminate, 2, ("unavailable", "")),
        (cut_off_from_controller, 2, ("unknown", "no quorum confirmed")),
        (freeze, 2, ("unknown", "no quorum confirmed")),
        (cut_off_from_everybody, 2, ("unknown", "no quorum confirmed")),
    ],
)
def test_list_reports_a_failure_with_the_released_values(monkeypatch, capsys, failure, failed_members, expected):
    world = formed()
    for instance in world.followers()[:failed_members]:
        failure(world, instance)
    response = status(world)
    monkeypatch.setattr("boto3.session.Session", Mock())
    monkeypatch.setattr(clusters, "find_clusters", lambda _: {"etcd": GROUP})
    monkeypatch.setattr(Function, "invoke", lambda _: response)

    assert main(["list", "--output", "json"]) == 0

    (row,) = json.loads(capsys.readouterr().out)
    assert (row["health"], row["error"]) == expected

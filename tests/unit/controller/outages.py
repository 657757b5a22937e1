"""Outages of AWS and stopped clusters, for the tests of the metrics that page an operator."""

from unittest.mock import Mock

from botocore.exceptions import ReadTimeoutError

from lab.local_aws.autoscaling.ports import ApiError
from tests.support.wired_functions import deny
from tests.world import formed

HANGING_CALL_S = 9


def break_service(world, monkeypatch, service, *, hangs=False):
    """Have the controller's reads of this service be denied, or time out."""
    client, method = {
        "Auto Scaling": (world.group.api, "describe_auto_scaling_groups"),
        "EC2": (world.group.instances, "describe_instances"),
        "Parameter Store": (world.store.ssm, "get_parameters"),
    }[service]

    def hang(**_):
        world.clock.sleep(HANGING_CALL_S)
        raise ReadTimeoutError(endpoint_url=service)

    if hangs:
        monkeypatch.setattr(client, method, hang)
    else:
        deny(monkeypatch, client, method)


def refuse_launches(world, monkeypatch):
    monkeypatch.setattr(world.group.instances, "launch", Mock(side_effect=ApiError("VcpuLimitExceeded", "")))


def stopped_cluster(**facts):
    world = formed(**facts)
    world.group.desired = 0
    world.live(minutes=5)
    assert not any(instance.is_up for instance in world.group.instances.values())
    return world


def stop_cluster(functions, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.controller.wiring.BackupFunction", lambda *_: functions.world.backups)
    functions.start_new_process()
    functions.world.group.desired = 0
    functions.live(minutes=4)


def gauges_of_next_run(world):
    world.telemetry.gauges.clear()
    world.live(minutes=1)
    return world.telemetry.gauges

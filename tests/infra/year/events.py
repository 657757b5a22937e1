"""What happens to the cluster. Each function returns when the cluster has recovered."""

import math
from contextlib import contextmanager, nullcontext
from unittest.mock import Mock, patch

from botocore.exceptions import ClientError

from etcd_aws_cluster.core.observation.diagnosis import diagnose
from etcd_aws_cluster.core.observation.view import view_without_group
from etcd_aws_cluster.deployment.guard.window import window_problems
from tests.fakes.etcd_hosts import FAST_SYNC_S
from tests.infra.monitored import DAY_S

from .cluster import REBALANCE_S
from .report import Intervention

ETCD_RELEASE_AGE_DAYS = 20
"""The age of etcd's newest release, whenever somebody deploys it. There is about one each month."""
_REMEDIES = {"EtcdOutdated": "deploys a newer etcd", "Outdated": "deploys a newer image"}
"""What a person does for a ticket, by alarm."""


# Faults


def terminate_host(cluster, instance_id):
    """EC2 terminates an instance, and reports that at once."""
    cluster.cause = "a terminated host"
    cluster.world.group.lose(instance_id)
    _wait_for_replacement(cluster, instance_id)


def break_hardware(cluster, instance_id):
    """A host dies, and fails EC2's system status check a minute later."""
    cluster.cause = "failed hardware"
    cluster.world.stop_for_good(instance_id)
    cluster.run_minutes(1)
    cluster.world.group.instances[instance_id].system_status = "impaired"
    _wait_for_replacement(cluster, instance_id)


def hang_host(cluster, instance_id):
    """A host stops responding, and EC2 finds nothing wrong with it."""
    cluster.cause = "a hung host"
    cluster.world.etcd.hang(_endpoint(cluster, instance_id))
    _wait_for_replacement(cluster, instance_id)


def fail_aws_apis(cluster):
    """Auto Scaling and Parameter Store return errors for an hour."""
    cluster.cause = "an hour of errors from AWS"
    with _unreachable_apis(cluster):
        cluster.run_minutes(60)
    cluster.settle(then_min=15)


def lose_zone(cluster):
    """The first zone loses its network for three hours. If there is only one NAT gateway, it is in that zone."""
    cluster.cause = "a zone outage of three hours"
    group = cluster.world.group
    etcd = cluster.world.etcd
    zone = min(group.instances[instance_id].zone for instance_id in group.in_service())
    (victim,) = (instance_id for instance_id in group.in_service() if group.instances[instance_id].zone == zone)

    etcd.hang(_endpoint(cluster, victim))
    group.instances.disrupted = {zone}
    group.pace.rebalance_s = math.inf  # the model would keep trying to move an instance into that zone
    loses_egress = cluster.settings.nat_gateways == 1
    with _unreachable_apis(cluster) if loses_egress else nullcontext():
        cluster.run_minutes(3 * 60)

    group.instances.disrupted = set()
    group.pace.rebalance_s = REBALANCE_S
    if group.instances[victim].is_up:
        etcd.heal(_endpoint(cluster, victim))
    cluster.settle(then_min=15)


def slow_down_disk(cluster):
    """The leader's WAL syncs take 0.8 s for half an hour, which is just too fast for an election."""
    cluster.cause = "a slow disk"
    etcd = cluster.world.etcd
    victim = cluster.world.leader()

    etcd.slow_disk(victim, 0.8)
    cluster.run_minutes(30)

    etcd.slow_disk(victim, FAST_SYNC_S)
    cluster.settle(then_min=10)


# Maintenance


def publish_image(cluster):
    cluster.images[f"ami-{len(cluster.images) + 1}"] = cluster.now


def open_maintenance_window(cluster):
    """Deploy the newest image, if there is a newer one and the shipped check permits it."""
    group = cluster.world.group
    if group.instances.image_id == cluster.newest_image:
        return

    world = cluster.world
    voters = [world.etcd.read(_endpoint(cluster, instance_id)) for instance_id in group.in_service()]
    diagnosis = diagnose(view_without_group(world.store.read(), voters, world.clock.now()))
    if not any(window_problems(group.desired, diagnosis, is_rollback=lambda: False)):
        cluster.cause = "the maintenance window"
        _replace_members(cluster)
        cluster.report.image_updates += 1


def work_on_tickets(cluster):
    """Have a person act on each alarm that has been on for a day."""
    for alarm, firing in list(cluster.firing.items()):
        recent = [intervention for intervention in cluster.report.interventions if intervention.day >= firing.day]
        is_handled = any(intervention.alarm == alarm for intervention in recent)
        if is_handled or cluster.day - firing.day < 1:
            continue

        step = _REMEDIES.get(alarm)
        cluster.report.interventions.append(Intervention(cluster.day, alarm, step or "has to investigate"))
        if step:
            cluster.cause = f"a person {step}"
            if alarm == "EtcdOutdated":
                cluster.etcd_released_at = cluster.now - ETCD_RELEASE_AGE_DAYS * DAY_S
            _replace_members(cluster)


def _replace_members(cluster):
    """Do what a deployment does: take a snapshot, and refresh the instances with the newest image."""
    group = cluster.world.group
    cluster.take_manual_snapshot()
    group.instances.image_id = cluster.newest_image
    group.instances.latest += 1
    preferences = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 100, "InstanceWarmup": 0}
    group.api.start_instance_refresh(AutoScalingGroupName=group.name, Strategy="Rolling", Preferences=preferences)
    cluster.settle(then_min=3)


def _wait_for_replacement(cluster, instance_id):
    for _ in range(30):
        cluster.run_minutes(1)
        if instance_id not in cluster.world.in_service():
            cluster.settle(then_min=10)
            return
    raise AssertionError(f"{cluster.cause} was not replaced")


@contextmanager
def _unreachable_apis(cluster):
    error = ClientError({"Error": {"Code": "ServiceUnavailable", "Message": "Try again later."}}, "Call")
    fail = Mock(side_effect=error)
    with (
        patch.multiple(cluster.world.store.ssm, get_parameters=fail, put_parameter=fail),
        patch.object(cluster.world.group.api, "describe_auto_scaling_groups", fail),
        patch.object(cluster, "can_reach_aws", new=False),
    ):
        yield


def _endpoint(cluster, instance_id):
    return cluster.world.policy.client_url(cluster.world.group.instances[instance_id].private_ip)

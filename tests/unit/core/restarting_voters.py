"""Restarts the members of a ``World``, for the tests of the count of restarts and of the rule that uses it."""

from datetime import timedelta

from etcd_aws_cluster.core.facts.model import InstanceId
from tests.world import World


def restart(world: World, *instances: InstanceId, times: int = 1) -> None:
    """Restart these members once a minute, so quickly that the controller never sees them down."""
    for _ in range(times):
        for instance_id in instances:
            world.etcd.restart(instance_id)
        world.cold_start()
        for _ in range(3):  # a run without time takes one step, and a replacement needs three
            world.run(run_s=0)
        world.clock.advance(timedelta(minutes=1))


def replaced(world: World) -> list[str]:
    """Return the instances that the controller has marked unhealthy."""
    return [decision.split()[3] for decision in world.telemetry.decisions if "MarkUnhealthy" in decision]

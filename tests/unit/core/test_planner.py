"""A controller that an operator has paused, as ``etcd-aws pause`` does."""

from __future__ import annotations

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.facts.model import Transition
from tests.world import formed


def test_the_controller_changes_nothing_during_a_pause_and_continues_afterwards() -> None:
    world = formed()
    before = world.voters()
    leaving, lost, _ = world.group.in_service()

    world.pause(minutes=180)
    world.group.lose(lost)
    world.group.terminate(leaving)
    world.live(minutes=179)  # much longer than each timeout; the world checks that no hook reaches its own

    assert world.voters() == before
    assert leaving in world.group.held(Transition.TERMINATING)
    joining = set(world.group.held(Transition.LAUNCHING))
    assert len(joining) == 2
    assert world.telemetry.gauges[Metric.PAUSED] == 1

    world.pause(minutes=0)
    world.live(minutes=10)

    assert world.is_as_desired()
    assert joining < world.in_service(), "the instances that had to wait were abandoned"
    assert world.telemetry.gauges[Metric.PAUSED] == 0

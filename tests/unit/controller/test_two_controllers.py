"""Two controllers run by mistake, and disagree whether a cluster has formed. The first outcome counts."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.core.stored.record import ClusterRecord, RecordState
from tests.world import World


def overdue() -> World:
    """Return a world whose cluster has not formed in time, because its hosts have not booted."""
    world = World(desired=3)
    world.group.advance()
    for instance_id in world.group.held(Transition.LAUNCHING):
        world.boots[instance_id] = False
    world.run()
    world.clock.advance(world.policy.formation_timeout)
    return world


def boot(world: World) -> None:
    """Have the hosts boot after all."""
    world.boots.clear()
    world.let_hosts_act()


def before_it_concludes(world: World, happen: Callable[[], None]) -> None:
    """Have something happen between the next controller's observation and its write of the outcome."""
    conclude = world.store.conclude

    def late(record: ClusterRecord) -> ClusterRecord:
        world.store.conclude = conclude  # type: ignore[method-assign]
        happen()
        return conclude(record)

    world.store.conclude = late  # type: ignore[method-assign]


def stored(world: World) -> ClusterRecord:
    """Return the record."""
    assert world.store.record is not None
    return world.store.record


def test_a_cluster_that_another_controller_found_formed_is_not_retired() -> None:
    world = overdue()

    def it_forms_after_all() -> None:
        boot(world)
        world.run()
        assert world.is_as_desired()

    before_it_concludes(world, it_forms_after_all)
    world.run()

    assert (stored(world).generation, stored(world).state) == (1, RecordState.EXISTING)
    assert world.is_as_desired()


def test_a_cluster_that_another_controller_abandoned_does_not_count_as_formed() -> None:
    world = overdue()
    forming = stored(world)
    boot(world)

    abandoned = replace(forming, state=RecordState.RETIRED)

    def another_abandons_it() -> None:
        world.store.conclude(abandoned)

    before_it_concludes(world, another_abandons_it)
    world.run()

    assert stored(world) == abandoned
    assert not world.in_service()
    world.live(minutes=6)
    assert stored(world).generation == 2
    assert len(world.in_service()) == 3


def test_a_controller_keeps_the_cluster_if_the_stored_outcome_is_that_it_formed() -> None:
    """The first controller was cut off between the outcome and the record, and etcd is silent since."""
    world = World(desired=3)
    world.group.advance()
    put = world.store.ssm.put_parameter

    def cut_short(**request: object) -> object:
        if "generations/1/outcome" in world.store.parameters:
            raise KeyboardInterrupt
        return put(**request)

    world.store.ssm.put_parameter = cut_short  # type: ignore[method-assign, assignment]
    with pytest.raises(KeyboardInterrupt):
        world.run()
    world.store.ssm.put_parameter = put  # type: ignore[method-assign]
    assert stored(world).state is RecordState.NEW
    endpoints = [f"http://{i.private_ip}:2379" for i in world.group.instances.values()]
    for endpoint in endpoints:
        world.etcd.partition(endpoint)
    world.clock.advance(world.policy.formation_timeout)

    report = world.run()

    assert report is not None
    assert report.reason == "QUORUM_LOST"
    assert stored(world).state is RecordState.EXISTING
    for endpoint in endpoints:
        world.etcd.heal(endpoint)
    world.live(minutes=2)
    assert world.is_as_desired()

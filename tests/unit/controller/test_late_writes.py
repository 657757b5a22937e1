"""Stale writes: a write of the record takes effect after later ones."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.core.stored.record import ClusterRecord, RecordState
from tests.world import World, formed


def stored(world: World) -> ClusterRecord:
    """Return the record that counts."""
    assert world.store.record is not None
    return world.store.record


def has_stale_write(world: World) -> bool:
    """Whether the newest version of the parameter is a stale write."""
    return world.store.read().has_stale_write


@pytest.mark.parametrize("state", RecordState)
def test_a_stale_write_of_an_earlier_record_changes_nothing(state: RecordState) -> None:
    world = formed()
    hung = replace(stored(world), state=state, members=(), previous_version=1)
    before = stored(world)

    world.store.parameters["record"] = hung.to_json()
    assert has_stale_write(world)
    world.live(minutes=1)

    assert stored(world) == before
    assert not has_stale_write(world)
    assert world.is_as_desired()


def test_a_stale_retirement_does_not_end_the_next_generation() -> None:
    world = formed()
    hung = replace(stored(world), state=RecordState.RETIRED)
    world.group.desired = 0
    world.live(minutes=5)
    assert stored(world).state is RecordState.RETIRED
    world.group.desired = 3
    world.group.advance()
    for instance_id in world.group.held(Transition.LAUNCHING):
        world.boots[instance_id] = False
    world.run()
    assert (stored(world).generation, stored(world).state) == (2, RecordState.NEW)

    world.store.parameters["record"] = hung.to_json()
    world.boots.clear()
    world.live(minutes=3)

    assert (stored(world).generation, stored(world).state) == (2, RecordState.EXISTING)
    assert len(world.in_service()) == 3


def test_a_controller_whose_write_was_stale_observes_again() -> None:
    world = formed()
    write = world.store.write

    def late(record: ClusterRecord) -> ClusterRecord:
        world.store.write = write  # type: ignore[method-assign]
        write(stored(world))  # by another controller
        return write(record)

    world.store.write = late  # type: ignore[method-assign]
    world.group.lose(world.group.in_service()[0])
    world.live(minutes=6)

    assert not has_stale_write(world)
    assert world.is_as_desired()

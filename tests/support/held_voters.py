"""A cluster whose leaving voter is held because no replacement comes, and final snapshots that take their time."""

from datetime import timedelta

from etcd_aws_cluster.core.stored.record import FinalSnapshot
from tests.support.troubles import refuse_launches


def hold_voter(world):
    """Let two followers leave while launches fail. One is removed, and the other has been held for an hour."""
    refuse_launches(world)
    for follower in world.followers():
        world.group.terminate(follower)
    wait(world, minutes=60)
    assert len(world.voters()) == 2
    assert "NO_REPLACEMENT" in world.telemetry.decisions[-1]


def wait(world, *, minutes):
    """Let time pass. To be quick, the controller runs only every ten minutes."""
    for _ in range(minutes // 10):
        world.live(minutes=1)
        world.clock.advance(timedelta(minutes=9))
    world.live(minutes=1)


def slow_down_final_snapshots(world, seconds):
    """Have the backup function report its start at once, and its result later, as the real function does."""
    finish = world.backups.request_final
    on_advance = world.clock.on_advance
    due_at = None

    def start():
        nonlocal due_at
        world.store.write_final_snapshot(FinalSnapshot(attempt=world.store.record.snapshot_attempt))
        due_at = world.clock.now() + seconds

    def finish_when_due():
        nonlocal due_at
        on_advance()
        if due_at is not None and world.clock.now() >= due_at:
            due_at = None
            finish()

    world.backups.request_final = start
    world.clock.on_advance = finish_when_due

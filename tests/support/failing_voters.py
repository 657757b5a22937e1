"""Makes a voter of a ``World`` fail its clients, for the tests of the faults and of the rule that replaces it."""

from datetime import timedelta

from tests.fakes.etcd_hosts import CONTROLLER
from tests.support.troubles import refuse_launches

SLOW_S = 0.51
"""The member still passes each health check, so no grace period ever runs."""


def run_on_schedule(world, *, minutes):
    """Run the controller at the start of each minute, however long a run takes.

    Unlike ``World.live``, this does not compact etcd's history, and does not call ``check_promises``.
    """
    for _ in range(minutes):
        began_at = world.clock.now()
        world.group.advance()
        world.let_hosts_act()
        world.run()
        world.clock.advance(timedelta(seconds=max(began_at + 60 - world.clock.now(), 0)))


def replaced(world):
    """Return the instances that the controller has marked unhealthy for failing their clients."""
    decisions = world.telemetry.decisions
    return [decision.split()[3] for decision in decisions if decision.startswith("Act MarkUnhealthy FAILS_CLIENTS")]


def slow_down(world, member):
    world.etcd.slow_disk(member, SLOW_S)


def leak_slowly(world, member):
    """Let one run see many open files. After that run, the member accepts no connection."""
    world.etcd.leak_connections(member, share=0.9001)
    run_on_schedule(world, minutes=1)
    world.etcd.fill_accept_queue(member)


def leak_quickly(world, member):
    """Let one run see requests that hang. After that run, the member accepts no connection."""
    world.etcd.exhaust_connections(member)
    run_on_schedule(world, minutes=1)
    world.etcd.fill_accept_queue(member)


def run_out_of_files(world, member):
    """Let one run see many open files. After that run, each new connection hangs."""
    world.etcd.leak_connections(member, share=0.9001)
    run_on_schedule(world, minutes=1)
    world.etcd.exhaust_connections(member)


def blocked_network(world, member):
    world.etcd.cut(member, CONTROLLER)


def many_open_files(world, member):
    world.etcd.leak_connections(member, share=0.99)


def lack_voters(world):
    world.group.desired = 7
    refuse_launches(world)

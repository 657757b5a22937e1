"""One failed or late reading triggers no decision that cannot be undone (docs/contributing/invariants.md).

Each situation runs once without a fault, and then once for each fault at each of its steps. No outcome may be worse.
"""

import itertools
from contextlib import contextmanager
from datetime import timedelta
from typing import NamedTuple
from unittest.mock import patch

import pytest

from etcd_aws_cluster.core.errors import AwsError, EtcdError
from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.core.stored.stage import is_forming
from etcd_aws_cluster.etcd.wire import with_error
from etcd_aws_cluster.observer.observe import Observer
from tests.support.operations import (
    begin_deletion,
    boot_slowly,
    count_running,
    discard,
    request_restore,
    scale,
    with_data,
)

# The situations. In each, a wrong reading could suggest an irreversible decision.


def run_healthy(world):
    world.backups.take_hourly(world.clock.now())  # an automatic restore needs a snapshot


def replace_follower(world):
    boot_slowly(world, 20)
    world.group.terminate(world.followers()[0])


def stop(world):
    world.group.desired = 0


def delete_stack(world):
    begin_deletion(world)
    world.clock.advance(timedelta(minutes=4))
    world.group.desired = 0


def delete_stack_during_pause(world):
    world.pause(minutes=60)
    delete_stack(world)


def delete_stack_without_record(world):
    world.store.parameters.pop("record")
    with no_member_responds(world, None):  # so that the controller has not written the record again
        world.run()
    delete_stack(world)


def start(world):
    scale(world, 0, minutes=1)
    world.clock.advance(timedelta(hours=1))
    world.group.desired = 3


def form_without_controller(world):
    discard(world)
    scale(world, 0, minutes=1)
    world.written.clear()
    boot_slowly(world, 200)
    scale(world, 3, minutes=1)
    assert is_forming(world.store.record)
    world.clock.advance(world.policy.formation_timeout)


def restore(world):
    request_restore(world, world.backups.put("manual.db", frozenset(world.data())))


SITUATIONS = [
    pytest.param(run_healthy, id="replace an instance, remove a member, restore automatically"),
    pytest.param(replace_follower, id="remove a leaving voter, abandon a launch, release an instance"),
    pytest.param(stop, id="end a cluster in a stop"),
    pytest.param(delete_stack, id="end a cluster in a deletion"),
    pytest.param(delete_stack_during_pause, id="end a paused cluster in a deletion"),
    pytest.param(delete_stack_without_record, id="release unrecorded members in a deletion"),
    pytest.param(restore, id="end a cluster in a restore"),
    pytest.param(start, id="form an empty cluster"),
    pytest.param(form_without_controller, id="abandon a formation"),
]

# The faults. Each lasts for one observation, and gets the view from before the last change.


def time_out(endpoint, *_):
    return with_error(MemberStatus(endpoint=endpoint), EtcdError("timed out", timed_out=True))


def no_member_responds(world, _earlier):
    return patch.object(world.etcd, "read", time_out)


def member_does_not_respond(position):
    def fault(world, _earlier):
        read = world.etcd.read
        calls = itertools.count()

        def read_or_time_out(*arguments):
            return time_out(*arguments) if next(calls) == position else read(*arguments)

        return patch.object(world.etcd, "read", read_or_time_out)

    return fault


def ec2_knows_no_instance(world, _earlier):
    return patch.object(world.group.instances, "describe_instances", return_value={"Reservations": []})


def group_cannot_be_read(world, _earlier):
    return patch.object(world.group, "read", side_effect=AwsError("throttled"))


def parameters_cannot_be_read(world, _earlier):
    return patch.object(world.store, "read", side_effect=AwsError("throttled"))


def group_is_late(world, earlier):
    return patch.object(world.group, "read", return_value=earlier.group)


def parameters_are_late(world, earlier):
    return patch.object(world.store, "read", return_value=earlier.stored)


FAULTS = {
    "no member responds": no_member_responds,
    **{f"member {position} does not respond": member_does_not_respond(position) for position in range(3)},
    "EC2 knows no instance": ec2_knows_no_instance,
    "the group cannot be read": group_cannot_be_read,
    "the parameters cannot be read": parameters_cannot_be_read,
    "the group is late": group_is_late,
    "the parameters are late": parameters_are_late,
}


class Outcome(NamedTuple):
    """What no later run could take back."""

    launched_instances: int
    running_instances: int
    generations: int
    fewest_voters: int
    lost_writes: int

    def is_worse_than(self, other):
        """A fault may fail a restore before it has changed anything, so less may have happened."""
        return (
            self.launched_instances > other.launched_instances
            or self.running_instances != other.running_instances
            or self.generations > other.generations
            or self.fewest_voters < other.fewest_voters
            or self.lost_writes > other.lost_writes
        )


class Trial:
    """Runs a situation, with a fault in one observation.

    Attributes:
        steps: The numbers of the observations that have shown a change.
    """

    def __init__(self, situation, fault=None, step=None):
        self.world = with_data()
        self.steps = []
        self._fault = fault
        self._faulty_step = step
        self._numbers = itertools.count()
        self._views = [self._view_before(situation)]
        self._voter_counts = []

    def outcome(self):
        world = self.world
        with self._observing(self._observe):
            world.live(minutes=3)

        kept_writes = set().union(*world.backups.stored.values(), world.data() if count_running(world) else ())
        return Outcome(
            launched_instances=len(world.group.instances),
            running_instances=count_running(world),
            generations=len(world.store.claims),
            fewest_voters=min(self._voter_counts),
            lost_writes=len(world.written - kept_writes),
        )

    def _view_before(self, situation):
        views = []
        with self._observing(lambda observe, observer: views.append(observe(observer)) or views[-1]):
            self.world.run()
            situation(self.world)
        return views[-1]

    @contextmanager
    def _observing(self, wrapper):
        observe = Observer.observe
        with patch.object(Observer, "observe", lambda observer: wrapper(observe, observer)):
            yield

    def _observe(self, observe, observer):
        number = next(self._numbers)
        self._voter_counts.append(len(self.world.etcd.clusters[-1].voters))
        if number == self._faulty_step:
            observer._aws_reading = None  # so that the fault is not hidden by the cache
            with self._fault(self.world, self._views[max(len(self._views) - 2, 0)]):
                return observe(observer)

        view = observe(observer)
        previous = self._views[-1]
        if number == 0 or _facts(view) != _facts(previous):
            self._views.append(view)
            self.steps.append(number)
        return view


def _facts(view):
    return view.group, view.stored.record, [status.members for status in view.statuses]


@pytest.mark.sweep
@pytest.mark.parametrize("situation", SITUATIONS)
def test_one_failed_or_late_reading_decides_nothing_final(situation):
    faultless = Trial(situation)
    expected = faultless.outcome()
    assert (expected.lost_writes, expected.fewest_voters) == (0, 3)

    outcomes = {
        (name, step): Trial(situation, fault, step).outcome()
        for name, fault in FAULTS.items()
        for step in faultless.steps
    }

    assert {case: outcome for case, outcome in outcomes.items() if outcome.is_worse_than(expected)} == {}

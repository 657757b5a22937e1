"""Interrupts each scenario at each change, before and after its effect. The next runs must have the same result."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.core.facts.model import Transition
from etcd_aws_cluster.core.facts.policy import Policy
from tests.world import World

AWS_CALLS = ("read", "complete", "heartbeat", "mark_unhealthy")
STORE_CALLS = ("read", "claim", "conclude", "write", "write_initial_cluster")
READS = ("read", "get_parameters", "heartbeat")
ETCD_CALLS = ("add_member", "promote_member", "remove_member", "move_leadership")


class FunctionStoppedError(BaseException):
    """The function was stopped: nothing catches this."""


@dataclass
class Interrupter:
    """Stops the controller at its n-th call, before or after the call takes effect."""

    at: int
    after_effect: bool
    names: list[str] = field(default_factory=list)

    @property
    def calls(self) -> int:
        """The number of calls so far."""
        return len(self.names)

    def points(self) -> list[int]:
        """Return the calls to interrupt at: those that change something, and the ones beside them.

        Between two changes the controller only reads, so it makes no difference at which read it stops.
        """
        changes = [number for number, name in enumerate(self.names, 1) if name not in READS]
        near = {number + offset for number in [1, *changes] for offset in (-1, 0, 1)}
        return sorted(near & set(range(1, self.calls + 1)))

    def wrap(self, port: object, names: tuple[str, ...]) -> None:
        """Count the calls of a port."""
        for name in names:
            setattr(port, name, self._counted(name, getattr(port, name)))

    def _counted(self, name: str, call: Callable[..., object]) -> Callable[..., object]:
        def counted(*args: object, **kwargs: object) -> object:
            self.names.append(name)
            if self.calls == self.at and not self.after_effect:
                raise FunctionStoppedError
            answer = call(*args, **kwargs)
            if self.calls == self.at:
                raise FunctionStoppedError
            return answer

        return counted


def form(_: World) -> None:
    """Nothing more than what the group does automatically."""


def lose_one(world: World) -> None:
    """Have a host die."""
    world.group.lose(world.group.in_service()[0])


def terminate_the_leader(world: World) -> None:
    """Have the group take the leader's instance."""
    leader = next(v.name for v in world.cluster().voters if v.member_id == world.cluster().leader_id)
    world.group.terminate(leader)  # type: ignore[arg-type]


def scale_out(world: World) -> None:
    """Three to five."""
    world.group.desired = 5


def scale_in(world: World) -> None:
    """Three to one."""
    world.group.desired = 1


def hang_one(world: World) -> None:
    """Have an etcd stop answering."""
    instance = world.group.instances[world.group.in_service()[0]]
    world.etcd.hang(f"http://{instance.private_ip}:2379")


SCENARIOS = (form, lose_one, terminate_the_leader, scale_out, scale_in, hang_one)
MINUTES = 9


def simulate(scenario: Callable[[World], None], interrupter: Interrupter) -> World:
    """Run a scenario in which the controller is interrupted once and has time to recover."""
    # A short grace period, because each second of it is many checks.
    world = World(desired=3, policy=Policy(unresponsive_grace=timedelta(seconds=5)))
    if scenario is not form:
        world.live(minutes=2)
        assert world.is_as_desired()
        scenario(world)
    interrupter.wrap(world.group, AWS_CALLS)
    interrupter.wrap(world.store.ssm, ("get_parameters", "put_parameter"))
    interrupter.wrap(world.etcd, ETCD_CALLS)
    for _ in range(MINUTES):
        try:
            world.live(minutes=1)
        except FunctionStoppedError:
            world.check_promises()
    return world


@pytest.mark.sweep
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda s: s.__name__)
def test_the_next_run_continues_wherever_a_run_is_interrupted(scenario: Callable[[World], None]) -> None:
    complete_run = Interrupter(at=0, after_effect=False)
    expected = simulate(scenario, complete_run)
    assert expected.is_as_desired()
    assert complete_run.calls > MINUTES
    for at in complete_run.points():
        for after_effect in (False, True):
            world = simulate(scenario, Interrupter(at=at, after_effect=after_effect))
            story = f"cut at call {at} of {complete_run.calls}, {'after' if after_effect else 'before'} its effect"
            assert world.is_as_desired(), story
            assert _kinds(world) == _kinds(expected), f"{story}: something was done twice or not at all"


def _kinds(world: World) -> list[str]:
    """Return how often each kind of membership change took effect; handing over is allowed to happen again."""
    return sorted(c.split()[0] for c in world.etcd.changes if not c.startswith("move_leadership"))


class AnyOrder(RuleBasedStateMachine):
    """Random events in any order. The safety rules hold after each, and the cluster heals when they stop."""

    @initialize(desired=st.sampled_from([1, 3, 5]))
    def begin(self, desired: int) -> None:
        self.world = World(desired=desired)
        self.world.live(minutes=3)
        self.lost: set[str] = set()

    @rule(desired=st.sampled_from([1, 2, 3, 4, 5]))
    def scale(self, desired: int) -> None:
        self.world.group.desired = desired

    @rule(data=st.data())
    def terminate(self, data: st.DataObject) -> None:
        in_service = self.world.group.in_service()
        if in_service:
            self.world.group.terminate(data.draw(st.sampled_from(in_service)))

    @rule(data=st.data())
    def lose_a_host_that_is_not_needed(self, data: st.DataObject) -> None:
        """Lose a host, but only if the remaining voters are still a quorum."""
        world = self.world
        voters = {v.name for v in world.cluster().voters}
        alive = {n for n in voters if n in world.etcd.processes and world.etcd.processes[n].is_connected}
        if len(alive) - 1 > len(voters) // 2 and len(voters) > 1:
            name = data.draw(st.sampled_from(sorted(alive)))
            world.group.lose(name)  # type: ignore[arg-type]
            world.let_hosts_act()

    @rule(data=st.data())
    def keep_a_host_from_booting(self, data: st.DataObject) -> None:
        launching = self.world.group.held(Transition.LAUNCHING)
        if launching:
            self.world.boots[data.draw(st.sampled_from(launching))] = data.draw(st.booleans())

    @rule(call=st.sampled_from(AWS_CALLS), after=st.booleans())
    def fail_aws(self, call: str, after: bool) -> None:  # noqa: FBT001
        self.world.group.fail_next(call, after_applying=after)

    @rule(call=st.sampled_from(STORE_CALLS), after=st.booleans())
    def fail_the_store(self, call: str, after: bool) -> None:  # noqa: FBT001
        self.world.store.fail_next(call, after_applying=after)

    @rule(call=st.sampled_from(ETCD_CALLS), after=st.booleans())
    def lose_an_answer(self, call: str, after: bool) -> None:  # noqa: FBT001
        self.world.etcd.fail_next(call, after_applying=after)

    @rule()
    def read_the_group_stale(self) -> None:
        self.world.group.freeze()
        try:
            self.world.live(minutes=1)
        finally:
            self.world.group.thaw()

    @rule(minutes=st.integers(1, 3))
    def live(self, minutes: int) -> None:
        self.world.live(minutes=minutes)

    @rule()
    def run_twice(self) -> None:
        self.world.run()
        self.world.run()

    @invariant()
    def promises_hold(self) -> None:
        if hasattr(self, "world"):
            self.world.check_promises()

    def teardown(self) -> None:
        """Without further faults, the cluster reaches its desired state (INV-8)."""
        if not hasattr(self, "world"):
            return
        self.world.boots.clear()
        for _ in range(60):
            try:
                self.world.live(minutes=1)
            except AwsError:
                continue
        assert self.world.is_as_desired(), (self.world.voters(), self.world.in_service(), self.world.group.desired)


AnyOrder.TestCase.settings = settings(
    derandomize=True,  # the explorer and the torture runs search for new ones
    max_examples=20,
    stateful_step_count=15,
    suppress_health_check=list(HealthCheck),
)
test_any_order_of_events_is_survived = pytest.mark.sweep(AnyOrder.TestCase)

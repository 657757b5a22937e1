"""Compares the explorer's Auto Scaling group with the lab's, which tests/lab compares with AWS's documentation."""

import random
from collections.abc import Callable
from functools import partial

import pytest

from etcd_aws_cluster.core.errors import GroupGoneError
from etcd_aws_cluster.core.facts.model import InstanceId, Result, Transition
from tests.explorer import world
from tests.explorer.effects import EFFECTS
from tests.explorer.state import (
    ABANDON_LAUNCH,
    CONTINUE_LAUNCH,
    CONTINUE_TERMINATION,
    ENDED,
    ENDING,
    IN_SERVICE,
    LEAVING,
    MARK_UNHEALTHY,
    RETAINED,
    RUNNING,
    STANDBY,
    UNLISTED,
    WAITING,
    Budget,
    Control,
    State,
    Step,
    with_node,
)
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_group import FakeGroup

LIFECYCLES = {
    "Pending:Wait": WAITING,
    "InService": IN_SERVICE,
    "Terminating:Wait": LEAVING,
    "Standby": STANDBY,
    "Terminating:Retained": RETAINED,
}
EC2 = {"running": RUNNING, "shutting-down": ENDING, "terminated": ENDED}
BY_ITSELF = (
    "the group launches an instance",
    "the group scales in: it terminates {0}",
    "the group terminates {0}, which is unhealthy",
    "the group, being deleted, ends {0} without a hook",
    "{0} ends",
)
CALLS = {
    CONTINUE_LAUNCH: (Transition.LAUNCHING, Result.CONTINUE),
    ABANDON_LAUNCH: (Transition.LAUNCHING, Result.ABANDON),
    CONTINUE_TERMINATION: (Transition.TERMINATING, Result.CONTINUE),
}
PLENTY = Budget(
    launch=99, terminate=99, scale=99, standby=99, detach=99, delete=1, time_out=99, maintain=99, protect=99
)
SEEDS, STEPS = 25, 30


class Groups:
    """Both models of one group. Nodes are never sorted here: node ``n`` is instance ``n + 1``."""

    def __init__(self, *, retains: bool, launches_first: bool) -> None:
        self.model = FakeGroup(FakeClock(), desired=3)
        self.model.retains_abandoned = retains
        if launches_first:
            policy = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 200}
            self.model.api.update_auto_scaling_group(AutoScalingGroupName="etcd", InstanceMaintenancePolicy=policy)
        self.state = State(nodes=(), desired=3, budget=PLENTY, retains=int(retains), launches_first=int(launches_first))
        self.follow()

    def follow(self) -> None:
        """Have the explorer's group do automatically what the model has done, and check that nothing is left to do."""
        for _ in range(2):  # what one replacement makes room for
            self.model.advance()
        try:
            listed = {i.instance_id: LIFECYCLES[i.lifecycle_raw] for i in self.model.read(()).instances}
        except GroupGoneError:
            listed = {}
        now = [(listed.get(i, UNLISTED), EC2[each.state]) for i, each in self.model.instances.items()]
        while step := next((s for s in self._steps(BY_ITSELF) if _leads_to(now, s)), None):
            self.state = step.state
        assert [(n.lifecycle, n.ec2) for n in self.state.nodes] == now
        assert [s.text for s in self._steps(BY_ITSELF)] == []

    def events(self) -> list[tuple[str, State, Callable[[], object]]]:
        """Return what may happen: its name, the explorer's state after it, and how it is done to the model."""
        steps = [s for s in self._steps() if s.text not in BY_ITSELF]
        found = [(s.text, s.state, self._order(s)) for s in steps]
        for i, node in enumerate(self.state.nodes):
            name = InstanceId(f"i-{i + 1:04x}")
            for call, (transition, result) in CALLS.items():
                complete = partial(self.model.complete, name, transition, result)
                found.append((f"{transition.name} {result}", self._after(call, i), complete))
            if node.lifecycle != UNLISTED:
                unhealthy = partial(self.model.mark_unhealthy, name)
                found.append(("marked unhealthy", self._after(MARK_UNHEALTHY, i), unhealthy))
            if node.ec2 == RUNNING:
                found.append(("dies", with_node(self.state, i, ec2=ENDED), partial(self.model.lose, name)))
        return found

    def _steps(self, only: tuple[str, ...] = ()) -> list[Step]:
        found = [*world.group_steps(self.state, (0, 1, 3, 5))]
        for i in range(len(self.state.nodes)):
            found += world.instance_steps(self.state, i)
        return [s for s in found if not only or s.text in only]

    def _after(self, call: int, node: int) -> State:
        after, _ = EFFECTS[call](self.state._replace(controls=(Control(call=call),)), 0, node)
        return after._replace(controls=(Control(),))

    def _order(self, step: Step) -> Callable[[], object]:
        """Return how the model is told to do a step."""
        model, api, group = self.model, self.model.api, {"AutoScalingGroupName": "etcd"}
        name = InstanceId(f"i-{step.node + 1:04x}")
        fewer = step.state.desired < self.state.desired
        listed = {**group, "InstanceIds": [name], "ShouldDecrementDesiredCapacity": fewer}
        was = self.state.nodes[step.node].lifecycle if step.node >= 0 else UNLISTED
        transition = Transition.LAUNCHING if was == WAITING else Transition.TERMINATING
        orders: dict[str, Callable[[], object]] = {
            "an operator sets": lambda: setattr(model, "desired", step.state.desired),
            "an operator deletes": lambda: api.delete_auto_scaling_group(**group, ForceDelete=True),
            "an operator puts {0} back": lambda: api.exit_standby(**group, InstanceIds=[name]),
            "an operator puts": lambda: api.enter_standby(**listed),
            "an operator protects": lambda: model.protect(name),
            "an operator detaches": lambda: api.detach_instances(**listed),
            "the group terminates": lambda: model.terminate(name),
            "the hook of": lambda: model.complete(name, transition, Result.ABANDON),
        }
        return next(order for text, order in orders.items() if step.text.startswith(text))


def _leads_to(now: list[tuple[int, int]], step: Step) -> bool:
    """Whether a step brings the explorer's group nearer to what the model shows."""
    if step.node < 0:
        return len(step.state.nodes) <= len(now)
    after, (lifecycle, ec2) = step.state.nodes[step.node], now[step.node]
    return after.lifecycle == lifecycle and after.ec2 <= ec2


@pytest.mark.parametrize(("retains", "launches_first"), [(False, False), (True, False), (True, True)])
def test_the_explorers_group_behaves_like_the_auto_scaling_model(*, retains: bool, launches_first: bool) -> None:
    seen: set[str] = set()
    for seed in range(SEEDS):
        dice, groups = random.Random(seed), Groups(retains=retains, launches_first=launches_first)  # noqa: S311 - any order will do
        for step in range(STEPS):
            events = groups.events()
            if step < STEPS // 2:  # nothing follows a deletion
                events = [e for e in events if not e[1].is_deleting]
            kind = dice.choice(sorted({text for text, _, _ in events}))
            text, state, order = dice.choice([e for e in events if e[0] == kind])
            groups.state = state
            order()
            groups.follow()
            seen.add(text)
            if state.is_deleting:
                break
    assert len(seen) == 18, seen

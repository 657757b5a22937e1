"""What the controller decides in a state: the shipped planner, second check and executor, called once for each view."""

import itertools
import re
from collections.abc import Iterator
from typing import NamedTuple, cast

from etcd_aws_cluster.core import invariants, planner
from etcd_aws_cluster.core.facts.model import Result, Transition
from etcd_aws_cluster.core.observation.view import View
from etcd_aws_cluster.core.polling import PollIntervals
from etcd_aws_cluster.core.rules.actions import Act, AddMember, Decision, RequestLastSnapshot
from etcd_aws_cluster.core.stored.record import ClusterRecord
from tests.explorer.convert import POLICY, RECOVERING, Names, entries_of, head_of, number_of
from tests.explorer.executor import call_of
from tests.explorer.observation import LINEARIZABLE, SILENT, Age, Fact, Observation, observation_of, view_of
from tests.explorer.state import (
    ABANDON_LAUNCH,
    ADD_LEARNER,
    ADD_VOTER,
    ASKED,
    CLAIM,
    CONCLUDE,
    CONTINUE_LAUNCH,
    CONTINUE_TERMINATION,
    DISARM,
    MARK_UNHEALTHY,
    MOVE_LEADERSHIP,
    NO_CALL,
    NO_ENTRY,
    PROMOTE,
    REFUSES,
    REMOVE,
    REQUEST_LAST,
    RUNNING,
    TARGET,
    TERMINATE,
    UNMARKED,
    WRITE,
    WRITE_PLAIN,
    Entry,
    Head,
    State,
)

_COMPLETIONS = {
    (Transition.LAUNCHING, Result.CONTINUE): CONTINUE_LAUNCH,
    (Transition.LAUNCHING, Result.ABANDON): ABANDON_LAUNCH,
    (Transition.TERMINATING, Result.CONTINUE): CONTINUE_TERMINATION,
}


class Choice(NamedTuple):
    """A decision, and the port call that the executor makes of it.

    Attributes:
        marks: For each node its part in the call, and its entry in the record that is to be written.
        ends_run: Nothing more is to be done in this run.
        watches: The run keeps observing while a voter is unresponsive.
    """

    call: int
    marks: tuple[tuple[int, Entry | tuple[()]], ...]
    head: Head | tuple[()]
    ends_run: bool
    text: str
    watches: bool = False
    problem: str = ""

    @property
    def target(self) -> int:
        """The node that the call is about; -1 if there is none."""
        return next((i for i, (mark, _) in enumerate(self.marks) if mark & TARGET), -1)


_AGES = {
    (lags, recalls): [Age(*old) for old in itertools.product(*[(0, 1) if i else (0,) for i in (lags, lags, recalls)])]
    for lags in (False, True)
    for recalls in (False, True)
}
_memory: dict[Observation, tuple[Choice, ...]] = {}


def choices(state: State, control: int, *, has_learners: bool) -> Iterator[tuple[Choice, Age]]:
    """Yield what a controller may decide now, with any outdated answers of AWS and either order of equal nodes.

    Yields:
        The choice, and which outdated answers it is based on. The first choice is based on none.
    """
    for age in _AGES[state.lag > 0, bool(state.recalled)]:
        for choice in choices_of(observation_of(state, control, age, has_learners=has_learners)):
            yield choice, age


def choices_of(observation: Observation) -> tuple[Choice, ...]:
    """Return what the shipped code may decide for an observation."""
    order = sorted(range(len(observation.facts)), key=observation.facts.__getitem__)
    key = observation._replace(facts=tuple([observation.facts[i] for i in order]))
    known = _memory.get(key)
    if known is None:
        known = _memory[key] = tuple({(c.call, c.marks, c.head): c for c in _decide_both_ways(key)}.values())
    if order == sorted(order):
        return known
    place = {old: new for new, old in enumerate(order)}
    return tuple(
        c._replace(
            marks=tuple([c.marks[place[i]] for i in range(len(order))]) if c.marks else (),
        )
        for c in known
    )


def _decide_both_ways(observation: Observation) -> Iterator[Choice]:
    for backwards in (False, True):
        names = Names(len(observation.facts), backwards=backwards)
        view = view_of(observation, names)
        try:
            decision = planner.plan(view, RECOVERING if observation.recovers else POLICY)
            yield _judged(observation, _to_choice(observation, view, decision, names))
        except Exception as error:  # noqa: BLE001 - whatever the planner raises is a finding
            text = re.sub(r"(i-)?\b[0-9a-f]*[0-9][0-9a-f]*\b(?<!INV-\d)", "?", f"the run stops: {error!r}")
            yield Choice(NO_CALL, (), (), ends_run=True, text="it fails", problem=text)


def _to_choice(observation: Observation, view: View, decision: Decision, names: Names) -> Choice:
    if not isinstance(decision, Act):
        ends_run = PollIntervals().delay_after(view, POLICY, decision) is None
        watches = not ends_run and any(f.entry.silent for f in observation.facts)
        return Choice(NO_CALL, (), (), ends_run, f"{type(decision).__name__}: {decision.reason.value}", watches)
    invariants.check(view, decision.action)
    count = len(observation.facts)
    parts = [UNMARKED] * count
    entries: tuple[Entry | tuple[()], ...] = ((),) * count
    head: Head | tuple[()] = ()
    refused = [_endpoint(i, f, names) for i, f in enumerate(observation.facts) if f.done & REFUSES]
    name, *arguments = call_of(view, decision, refused)
    match name, arguments:
        case (("claim" | "conclude" | "write"), [ClusterRecord() as record]):
            call = {"claim": CLAIM, "conclude": CONCLUDE}.get(name, WRITE)
            head, entries = head_of(record), entries_of(record, count, names)
        case "write_initial_cluster", _:
            call = WRITE_PLAIN
        case "complete", [instance_id, transition, result, _has_failed_to_join]:
            call = _COMPLETIONS[transition, result]
            parts[names.node_of_instance(instance_id)] |= TARGET
        case (("mark_unhealthy" | "terminate"), [instance_id]):
            call = TERMINATE if name == "terminate" else MARK_UNHEALTHY
            parts[names.node_of_instance(instance_id)] |= TARGET
        case "add_member", [endpoint, _, as_learner]:
            call = ADD_LEARNER if as_learner else ADD_VOTER
            parts[_asked_node(observation, endpoint, names)] |= ASKED
            parts[names.node_of_instance(cast("AddMember", decision.action).instance_id)] |= TARGET
        case (("promote_member" | "remove_member" | "move_leadership"), [endpoint, member_id]):
            call = {"promote_member": PROMOTE, "remove_member": REMOVE}.get(name, MOVE_LEADERSHIP)
            parts[_asked_node(observation, endpoint, names)] |= ASKED
            parts[names.node_and_incarnation(member_id)[0]] |= TARGET
        case "request_final", _:
            call = REQUEST_LAST
            head = Head(saving=number_of(cast("RequestLastSnapshot", decision.action).attempt))
        case "disarm_alarm", [_, alarm]:
            call = DISARM
            head = Head(resuming=number_of(alarm.member_id % 2**32))
        case _:
            raise AssertionError(f"an action became {name} {arguments}")
    marks = tuple((p, () if e == NO_ENTRY else e) for p, e in zip(parts, entries, strict=True))
    kind = type(decision.action).__name__
    return Choice(call, marks, head, ends_run=False, text=f"{kind}, because {decision.reason.value}")


def _judged(observation: Observation, choice: Choice) -> Choice:
    """Judge a removal by the observation, because an operator can change the desired size at any moment after it."""
    if choice.call != REMOVE or not _could_stay(observation, observation.facts[choice.target]):
        return choice

    working = sum(fact.reading == LINEARIZABLE for fact in observation.facts)
    if working < observation.desired:
        return choice._replace(problem="INV-4: a working voter leaves a cluster that is below its desired size")
    if observation.desired == 0 and not observation.discards:
        return choice._replace(problem="INV-4: a working voter leaves at size 0 before the data is saved")
    return choice


def _could_stay(observation: Observation, fact: Fact) -> bool:
    """Whether a voter works, and AWS would keep its instance running."""
    is_kept = observation.retains and fact.seen.ec2 == RUNNING and not observation.differs
    return bool(fact.reading == LINEARIZABLE and is_kept)


def _asked_node(observation: Observation, endpoint: str, names: Names) -> int:
    return next(
        i for i, f in enumerate(observation.facts) if f.reading != SILENT and _endpoint(i, f, names) == endpoint
    )


def _endpoint(node: int, fact: Fact, names: Names) -> str:
    return POLICY.client_url(names.address(node, is_twin=fact.is_twin))

"""Observations during which something happens, so that some members answer before it and some after it."""

from collections.abc import Iterable, Iterator

from tests.explorer.choices import choices_of
from tests.explorer.controller import decide
from tests.explorer.effects import name_of
from tests.explorer.observation import SILENT, Age, Fact, Observation, observation_of
from tests.explorer.state import NO_CALL, State, Step
from tests.explorer.symmetry import settle
from tests.fakes.etcd_rules import Rules


def steps(state: State, control: int, events: Iterable[Step], rules: Rules) -> Iterator[Step]:
    """Yield what a controller may decide if one event happens during its observation.

    AWS is read first, so its answers are from before the event. One member answers before it and the others after it,
    or the other way round.
    """
    run = state.controls[control]
    if run.call != NO_CALL or any(n.is_behind for n in state.nodes):
        return
    before = observation_of(state, control, Age(), has_learners=rules.has_learners)
    for step in events:
        if step.problem or len(step.state.nodes) != len(state.nodes):
            continue
        after = _led(step.state)
        observations = _torn(before, observation_of(after, control, Age(), has_learners=rules.has_learners))
        paid = after._replace(budget=after.budget._replace(tear=after.budget.tear - 1))
        for observation in observations:
            for choice in choices_of(observation):
                decided = _outdated(decide(paid, control, choice), control)
                if decided != paid or choice.problem:
                    text = f"{step.text}, while {name_of(control)} observes: {choice.text}"
                    yield Step(text, step.node, decided, choice.problem)


def _led(state: State) -> State:
    """Return the state with its leaders elected, and its nodes in the same order."""
    settled, order = settle(state)
    nodes = list(state.nodes)
    for node, i in zip(settled.nodes, order, strict=True):
        nodes[i] = node
    return settled._replace(nodes=tuple(nodes))


def _outdated(state: State, control: int) -> State:
    run = state.controls[control]
    controls = list(state.controls)
    controls[control] = run._replace(is_outdated=int(run.call != NO_CALL))
    return state._replace(controls=tuple(controls))


def _torn(before: Observation, after: Observation) -> set[Observation]:
    """Return the observations in which some answers are from before the event, and some from after it."""
    pairs = list(zip(before.facts, after.facts, strict=True))
    if all((a.reading, a.listed) == (b.reading, b.listed) for a, b in pairs):
        return set()
    asked = [i for i, (a, b) in enumerate(pairs) if a.reading != SILENT or b.reading != SILENT]
    parts = [{i} for i in asked] + [set(asked) - {i} for i in asked]
    return {
        before._replace(facts=tuple([_fact(a, b, is_early=i in early) for i, (a, b) in enumerate(pairs)]))
        for early in parts
    }


def _fact(before: Fact, after: Fact, *, is_early: bool) -> Fact:
    reading = before.reading if is_early else after.reading
    return before._replace(reading=reading, listed=after.listed, known=before.listed, is_behind=int(is_early))

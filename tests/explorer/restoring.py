"""What operators do with ``etcd-aws restore``, and how their requests age."""

import functools
from collections.abc import Iterator

from etcd_aws_cluster.core.rules.restoring import forming_generation
from etcd_aws_cluster.core.stored.record import ClusterRecord
from tests.explorer.choices import choices
from tests.explorer.convert import Names, record_of
from tests.explorer.state import (
    EXISTING,
    NO_CALL,
    NO_RECORD,
    RETIRED,
    SAVING,
    Head,
    Request,
    State,
    Step,
    has_quorum,
    outdate,
)

_TIME_TO_RESIZE_S = 30
_CONSENTS = ("later writes", "unread members", "unsaved data")


def steps(state: State) -> Iterator[Step]:
    """Yield the steps of the command, which reads the record at its question and writes the request later."""
    budget = state.budget
    if state.question:
        yield Step("the command writes its request", -1, submit(state, state.question))
    elif budget.request and state.head.state != NO_RECORD:
        paid = state._replace(budget=budget._replace(request=budget.request - 1))
        for accepts in state.consents:
            question = _question(state, accepts)
            text = f"an operator is asked about a restore, and accepts the loss of {_CONSENTS[accepts]}"
            yield Step(text, -1, paid._replace(question=question))

    if budget.expire and state.requests and not state.requests[-1].is_expired:
        requests = tuple([request._replace(is_expired=1) for request in state.requests])
        expired = state._replace(requests=requests, budget=budget._replace(expire=budget.expire - 1))
        yield Step("the time to begin the request passes", -1, outdate(expired))

    if state.requested:
        yield from _steps_of_earlier_command(state)


def submit(state: State, request: Request) -> State:
    """Let the command write the request that the operator has agreed to."""
    number = next_number(state)
    requests = (*state.requests, request._replace(number=number))
    return outdate(state._replace(question=(), requests=requests, clock=max(state.clock, number + 1)))


def next_number(state: State) -> int:
    """Return the time of a request that is written now, by either kind of command."""
    latest = max(state.requested, state.requests[-1].number if state.requests else 0)
    return max(state.clock - 1, latest + 2 if latest else 1)


def _question(state: State, accepts: int) -> Request:
    """Return the request that the operator confirms now, together with what is really the case."""
    record = _as_read_by_command(state.head)
    return Request(
        generation=record.formed_generation,
        forming=forming_generation(record, state.desired),
        asked_about=state.truth.formed,
        was_forming=_really_forming(state),
        accepts=accepts,
    )


@functools.cache
def _as_read_by_command(head: Head) -> ClusterRecord:
    return ClusterRecord.from_json(record_of(head, (), Names(0)).to_json())


def _really_forming(state: State) -> int:
    head = state.head
    if head.state == EXISTING:
        return 0
    if head.state == RETIRED:
        return head.generation + 1 if state.desired else 0
    return head.generation


def _steps_of_earlier_command(state: State) -> Iterator[Step]:
    """Yield what happens if such a command ends between its request and the change of the group's size."""
    if state.budget.linger:
        budget = state.budget._replace(linger=state.budget.linger - 1)
        later = state._replace(clock=state.clock + _TIME_TO_RESIZE_S, budget=budget)
        yield Step("half a minute passes", -1, outdate(later))

    is_unused = state.requested > max(state.restored, state.truth.abandoned)
    if is_unused and state.clock - state.requested >= _TIME_TO_RESIZE_S and _keeps_running(state):
        truth = state.truth._replace(abandoned=state.requested)
        yield Step("a run of the controller ends, and the cluster keeps running", -1, state._replace(truth=truth))


def _keeps_running(state: State) -> bool:
    """Whether the cluster serves, nobody is ending it, and the controller has nothing left to do."""
    head = state.head
    if head.state != EXISTING or head.restoring.phase == SAVING or not state.desired:
        return False
    choice, _ = next(choices(state, 0, has_learners=True))
    return choice.call == NO_CALL and has_quorum(state.nodes, head.cluster)

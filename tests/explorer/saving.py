"""Clients that write, and the backup function that takes the final snapshot of a cluster."""

from collections.abc import Iterator

from tests.explorer.convert import answers
from tests.explorer.state import (
    DOUBTED,
    ENDED,
    EXISTING,
    FAILED,
    FENCED,
    FOR_A_STOP,
    OWN,
    REPLACING,
    SAVING,
    STORED,
    UNFENCED,
    VERIFYING,
    VOTER,
    VOTER_UNSTARTED,
    WORKING,
    State,
    Step,
    has_quorum,
    is_active,
    outdate,
)

# State.function: the step that comes next, then the attempt, then how many writes are in the snapshot.
_READ, _STOP, _TAKE, _TELL = range(4)
_TEXTS = (
    "the backup function reads the record",
    "the backup function stops all writes",
    "the backup function takes the snapshot",
    "the backup function tells that the snapshot is stored",
)


def steps(state: State) -> Iterator[Step]:
    """Yield what clients and the backup function may do."""
    # A cluster does not know that a restore has retired its record.
    has_clients = state.head.state == EXISTING or state.head.restoring.phase == REPLACING
    is_served = has_clients and state.head.cluster and has_quorum(state.nodes, state.head.cluster)
    if state.budget.write and is_served and not (state.stops or state.differs):
        paid = state._replace(budget=state.budget._replace(write=state.budget.write - 1))
        yield Step("a client writes", -1, _write(paid))
    if state.budget.v2 and is_served:  # no alarm blocks the v2 API
        paid = state._replace(budget=state.budget._replace(v2=state.budget.v2 - 1))
        text = "a client deletes the v2 keys" if state.has_v2_keys else "a client writes a v2 key"
        yield Step(text, -1, outdate(paid._replace(has_v2_keys=1 - state.has_v2_keys)))
    if state.function:
        yield Step(_TEXTS[state.function[0]], -1, work(state))
        if state.budget.fail and state.function[0] != _READ:
            paid = state._replace(budget=state.budget._replace(fail=state.budget.fail - 1))
            yield Step("the backup function fails", -1, _fail(paid))
            if state.function[0] == _TELL and state.last_kind == FENCED:
                yield Step("the snapshot fails verification", -1, work(paid)._replace(last_kind=DOUBTED))


def _write(state: State) -> State:
    nodes = [n._replace(missed=n.missed + 1) if n.data == OWN and not is_active(n) else n for n in state.nodes]
    return state._replace(nodes=tuple(nodes), written=state.written + 1)


def work(state: State) -> State:
    """Let the backup function take its next step."""
    step, *about = state.function
    if step == _READ:
        return _read_record(state)
    attempt = about[0]
    if step == _TELL:
        return state._replace(function=(), last=(attempt, STORED, about[1]))
    if state.last_kind == FENCED and (state.differs or not has_quorum(state.nodes, state.head.cluster)):
        return _take_unfenced(state, attempt)
    if not has_quorum(state.nodes, state.head.cluster) or (step == _TAKE and attempt not in state.stops):
        return _fail(state)
    if step == _STOP:
        return state._replace(function=(_TAKE, attempt), stops=tuple(sorted({*state.stops, attempt})))
    if state.last_kind == FENCED:
        state = state._replace(last=(attempt, VERIFYING, state.written))
    # It has disarmed the alarms of earlier attempts before.
    return state._replace(function=(_TELL, attempt, state.written), stops=(attempt,))


def _read_record(state: State) -> State:
    attempt = state.head.saving if state.head.state == EXISTING else 0
    if not attempt or state.last[:2] == (attempt, STORED):
        return state._replace(function=())
    if state.last[:2] == (attempt, VERIFYING):  # the previous invocation has crashed
        return state._replace(function=(), last=(attempt, STORED, state.last[2]), last_kind=DOUBTED)

    state = state._replace(nodes=tuple([n._replace(is_unread=0) for n in state.nodes]), last_kind=FOR_A_STOP)
    working = state._replace(function=(_STOP, attempt), last=(attempt, WORKING, 0))
    if state.head.restoring.phase == SAVING:
        return working._replace(last_kind=FENCED)
    if state.differs:  # it takes a snapshot of each
        working = state._replace(function=(), last=(attempt, STORED, state.written))
    return _find_newest(state, attempt) if is_noted_as_lost(state) else working


def _take_unfenced(state: State, attempt: int) -> State:
    """Take the snapshot of the newest voter that answers, and note the voters that do not."""
    voters = [n for n in state.nodes if n.entry.kind in (VOTER, VOTER_UNSTARTED)]
    saved = [state.written - n.missed for n in voters if answers(n)]
    if not saved:
        return _fail(state)

    if not has_quorum(state.nodes, state.head.cluster):
        nodes = [n._replace(is_unread=1) if n in voters and not answers(n) else n for n in state.nodes]
        state = state._replace(nodes=tuple(nodes))
    return state._replace(function=(_TELL, attempt, max(saved)), last_kind=UNFENCED)


def is_noted_as_lost(state: State) -> bool:
    """Whether the record says of every member that its instance is terminated."""
    return all(n.entry.has_ended for n in state.nodes if n.entry.kind)


def _find_newest(state: State, attempt: int) -> State:
    """Report the last hourly snapshot, which lacks one write. That write is lost if no host has it any more."""
    saved = max(state.written - 1, 0)
    has_data = any(n.data == OWN and n.cluster == state.head.cluster for n in state.nodes)
    return state._replace(function=(), last=(attempt, STORED, saved), written=state.written if has_data else saved)


def comes_back(state: State) -> bool:
    """Whether a cluster without a quorum is restored without an operator."""
    recorded = [n for n in state.nodes if n.entry.kind]
    is_proven = all(n.entry.has_ended or (n.ec2 == ENDED and not n.is_undescribed) for n in recorded)
    return bool(state.recovers and recorded) and is_proven and not state.head.recovered


def _fail(state: State) -> State:
    return state._replace(function=(), last=(state.function[1], FAILED, 0))

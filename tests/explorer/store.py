"""The faults of Parameter Store: outdated reads of the record, and writes that take effect late.

A stale write only raises the version here, because all readers ignore its content.
"""

from collections.abc import Iterator

from tests.explorer.state import (
    CLAIM,
    CONCLUDE,
    INSTALL,
    INSTALL_OUTCOME,
    NEW,
    NO_CALL,
    NO_ENTRY,
    NO_HEAD,
    NO_RECORD,
    WRITE,
    Entry,
    Head,
    State,
    Step,
    outdate,
)


def steps(state: State) -> Iterator[Step]:
    """Yield the start and the end of outdated reads, and what becomes of a delayed write."""
    if state.recalled:
        yield Step("reads of the record are current again", -1, forget(state))
    elif state.budget.recall:
        paid = state._replace(budget=state.budget._replace(recall=state.budget.recall - 1), recalled=state.head)
        nodes = tuple([n._replace(recalled=n.entry if n.entry != NO_ENTRY else ()) for n in state.nodes])
        yield Step("from here on, reads of the record may be old", -1, paid._replace(nodes=nodes))
    if state.stuck:
        yield Step("the delayed write takes effect", -1, outdate(_land(state)))
        yield Step("the delayed write never takes effect", -1, unstick(state))


def forget(state: State) -> State:
    """Make all reads current again."""
    return state._replace(
        nodes=tuple([n._replace(recalled=()) if n.recalled else n for n in state.nodes]), recalled=(), is_recall_stale=0
    )


def stick(state: State, call: int, head: Head, entries: list[Entry], is_stale: int) -> State:
    """Let a write time out. It may still take effect."""
    if call == INSTALL and state.head.state == NO_RECORD:
        call = _CREATE
    nodes = tuple([n._replace(stuck=e if e != NO_ENTRY else ()) for n, e in zip(state.nodes, entries, strict=True)])
    budget = state.budget._replace(late_write=state.budget.late_write - 1)
    return state._replace(nodes=nodes, stuck=(call, head), is_stuck_stale=is_stale, budget=budget)


def unstick(state: State) -> State:
    """Drop the delayed write."""
    return state._replace(
        nodes=tuple([n._replace(stuck=()) if n.stuck else n for n in state.nodes]), stuck=(), is_stuck_stale=0
    )


def _land(state: State) -> State:
    call, head = state.stuck or (0, state.head)
    entries, is_stale = [n.stuck or NO_ENTRY for n in state.nodes], state.is_stuck_stale
    state = unstick(state)
    if call == CLAIM:
        if head.generation <= max(state.claim.generation, state.head.generation):
            return state
        nodes = tuple([n._replace(claimed=e) for n, e in zip(state.nodes, entries, strict=True)])
        return state._replace(nodes=nodes, claim=head)
    if call == CONCLUDE:
        if state.outcome != NO_HEAD or (state.head.state, state.head.generation) != (NEW, head.generation):
            return state
        nodes = tuple([n._replace(concluded=e) for n, e in zip(state.nodes, entries, strict=True)])
        return state._replace(nodes=nodes, outcome=head)
    if call == _CREATE and state.head.state != NO_RECORD:
        return state
    return count(state) if is_stale else write(state, head, entries)


def write(state: State, head: Head, entries: list[Entry]) -> State:
    """Overwrite the record."""
    state = count(state)
    is_same = all((n.entry.kind == 0) == (e.kind == 0) for n, e in zip(state.nodes, entries, strict=True))
    nodes = tuple([n._replace(entry=e) for n, e in zip(state.nodes, entries, strict=True)])
    clock = max(state.clock, head.saving + 2)  # the next attempt has another number
    return state._replace(nodes=nodes, head=head, plain=int(state.plain and is_same), clock=clock)


def count(state: State) -> State:
    """Give the record its next version. All pending writes become stale."""
    return state._replace(
        controls=tuple([c._replace(is_stale=1) if c.call == WRITE else c for c in state.controls]),
        is_recall_stale=int(bool(state.recalled)),
        is_stuck_stale=int((state.stuck or (NO_CALL,))[0] in _WRITES),
    )


# Creating the record fails if there is one. So, unlike an overwrite, it is never stale.
_CREATE = -1
_WRITES = (INSTALL, INSTALL_OUTCOME, WRITE)

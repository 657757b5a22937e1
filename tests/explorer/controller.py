"""The state of a controller: its next call, and what it has done in its run."""

from tests.explorer.choices import Choice
from tests.explorer.state import NO_CALL, NO_CONTROL, NO_NOTE, WRITE, Control, Note, State


def decide(state: State, control: int, choice: Choice, *, is_stale: int = 0) -> State:
    """Make a choice the controller's next call. If its run ends instead, it forgets everything."""
    if choice.call == NO_CALL:
        if choice.ends_run or not choice.watches:
            return forget(state, control) if choice.ends_run else state
        watching = state.controls[control]._replace(has_watched=1)
        return state._replace(controls=with_at(state.controls, control, watching))
    nodes = tuple(
        [
            n
            if not mark and not entry
            else n._replace(notes=with_at(n.notes, control, Note(n.notes[control].done, mark, entry)))
            for n, (mark, entry) in zip(state.nodes, choice.marks, strict=True)
        ]
    )
    decided = state.controls[control]._replace(
        call=choice.call, head=choice.head, is_outdated=0, is_stale=int(is_stale and choice.call == WRITE)
    )
    return state._replace(nodes=nodes, controls=with_at(state.controls, control, decided))


def forget(state: State, control: int) -> State:
    """End a run: its memory is gone."""
    nodes = [
        n if n.notes[control] == NO_NOTE else n._replace(notes=with_at(n.notes, control, NO_NOTE)) for n in state.nodes
    ]
    return state._replace(nodes=tuple(nodes), controls=with_at(state.controls, control, NO_CONTROL))


def called(state: State, control: int) -> State:
    """Clear a controller's pending call. It still remembers what it has done."""
    notes = [(n, n.notes[control]) for n in state.nodes]
    nodes = tuple(
        [
            n if m[1:] == NO_NOTE[1:] else n._replace(notes=with_at(n.notes, control, Note(done=m.done)))
            for n, m in notes
        ]
    )
    run = state.controls[control]
    left = Control(transfer_failed=run.transfer_failed, has_watched=run.has_watched, asked_for=run.asked_for)
    return state._replace(nodes=nodes, controls=with_at(state.controls, control, left))


def with_at[T](values: tuple[T, ...], index: int, value: T) -> tuple[T, ...]:
    """Return the tuple with one value replaced."""
    return (*values[:index], value, *values[index + 1 :])

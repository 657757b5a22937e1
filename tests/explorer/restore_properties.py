"""What a requested restore promises (INV-12). As in ``properties.py``, the true state is judged, not the record's."""

from tests.explorer.convert import answers
from tests.explorer.state import (
    DONE,
    EXISTING,
    GIVEN_UP,
    LATER_WRITES,
    NO_HEAD,
    OWN,
    READY,
    REPLACING,
    RETIRED,
    RUNNING,
    SAVING,
    STORED,
    UNFENCED,
    UNLISTED,
    UNREAD_MEMBERS,
    UNSAVED_DATA,
    VERIFYING,
    VOTER,
    Head,
    Node,
    Request,
    State,
    has_quorum,
    is_active,
)

QUORUM_RETURNS_LATE = "INV-12: a quorum returns after the controller's last look, and accepts a write that is lost"


def judge(before: State, after: State, *, is_current: bool) -> tuple[State, str]:
    """Judge any step. Return the state with its ``truth`` updated, and the broken rule or an empty string."""
    if after.written > before.written and before.head.state == RETIRED:
        return after, _after_late_write(before)
    if after.outcome not in (before.outcome, NO_HEAD) and after.head == before.head:
        return after, _after_beginning(before, after.outcome, is_current=is_current)
    if after.head == before.head:
        return after, ""

    problem = (
        _after_beginning(before, after.head, is_current=is_current)
        or _after_replacing(before, after.head, is_current=is_current)
        or _after_choice_of_data(before, after.head)
        or _after_forming(after)
    )
    return _with_truth(before, after), problem


def after_termination(before: State, after: State, target: int, *, is_current: bool) -> str:
    """Judge the controller's call to terminate an instance."""
    if after.desired != before.desired:
        return "INV-12: the controller changes the size of the group"
    if before.is_paused and is_current:
        return "an instance is terminated during a pause"

    node = before.nodes[target]
    is_old = before.head.state == RETIRED and (node.entry.kind or node.data == OWN or node.entry.is_stray)
    is_allowed = node.ec2 != RUNNING or (before.truth.begun and is_old)
    return "" if is_allowed else "INV-12: an instance is terminated whose cluster no restore has ended"


def at_rest(state: State) -> str:
    """Judge a state in which the group has its size and nothing more happens."""
    restoring = state.head.restoring
    if restoring.phase == SAVING or (restoring.phase == REPLACING and state.desired):
        return "INV-12: a restore never ends"

    # The record forgets a restore that is done when a restore by resizing replaces its data.
    if restoring.request < state.truth.begun and not state.requested:
        return "INV-12: a restore has begun, and the record no longer has it"

    request = state.requests[-1] if state.requests else None
    if request and state.desired and request.number > state.truth.begun:
        is_void = request.is_expired or not _covers(request, state)
        return "" if is_void else "INV-12: a valid request never begins"
    return ""


def _with_truth(before: State, after: State) -> State:
    head, truth = after.head, after.truth
    if head.state == EXISTING:
        truth = truth._replace(formed=max(truth.formed, head.generation))
    if _ends_cluster(before.head, head):
        truth = truth._replace(ended_with=before.last_kind, ended_by=head.restoring.request)
    return after._replace(truth=truth._replace(begun=max(truth.begun, head.restoring.request)))


def _request(state: State, number: int) -> Request:
    return next(request for request in state.requests if request.number == number)


def _covers(request: Request, state: State) -> bool:
    """Whether no cluster has formed since the question, or only the one that was forming then."""
    formed = state.truth.formed
    return formed == request.asked_about or formed == request.was_forming == state.head.generation


def _accepted_loss(state: State, number: int) -> int:
    """Return what a request may lose of the last cluster. The operator was asked about one cluster only."""
    request = _request(state, number)
    return request.accepts if request.asked_about == state.truth.formed else LATER_WRITES


def _ends_cluster(old: Head, new: Head) -> bool:
    return old.state == EXISTING and new.state == RETIRED and new.restoring.phase == REPLACING


def _after_beginning(before: State, head: Head, *, is_current: bool) -> str:
    old, new = before.head.restoring, head.restoring
    if new.phase not in (SAVING, REPLACING) or head.generation != before.head.generation:
        return ""
    if new.request == old.request:
        return "INV-12: a restore that has ended begins again" if old.phase in (DONE, GIVEN_UP) else ""

    request = _request(before, new.request)
    if not _covers(request, before):
        return "INV-12: a request begins although another cluster has formed since the question"
    return "INV-12: an expired request begins" if request.is_expired and is_current else ""


def _after_replacing(before: State, head: Head, *, is_current: bool) -> str:
    """Judge the point of no return: each write is in the replaced snapshot, died with its hosts, or was given up."""
    if not _ends_cluster(before.head, head):
        return ""
    if before.is_paused and is_current:
        return "INV-12: a restore ends a cluster during a pause"
    if is_current and any(n.entry.kind and n.lifecycle == UNLISTED and n.ec2 == RUNNING for n in before.nodes):
        return "INV-12: a restore ends a cluster although it cannot terminate a member"
    if is_current and before.last_kind == UNFENCED and before.last[1:2] == (STORED,) and _can_be_fenced(before):
        return "INV-12: a healthy cluster ends without a fence"
    if is_current and head.restoring.replaced and before.last[:2] == (before.head.saving, VERIFYING):
        return "INV-12: a cluster ends while its final snapshot is being verified"
    return _lost_writes(before, head, is_current=is_current)


def _can_be_fenced(state: State) -> bool:
    serves = any(n.entry.kind == VOTER and n.process == READY and is_active(n) and not n.is_behind for n in state.nodes)
    return serves and has_quorum(state.nodes, state.head.cluster) and not state.differs


def _lost_writes(before: State, head: Head, *, is_current: bool) -> str:
    holders = [node for node in before.nodes if _has_unsaved_write(before, node, saved=head.restoring.replaced)]
    if not holders:
        return ""

    accepts = _accepted_loss(before, head.restoring.request)
    if accepts == UNSAVED_DATA:
        was_tried = before.last and before.last[0] == before.head.saving
        return "" if was_tried else "INV-12: consent skips the final snapshot"
    if before.last_kind == UNFENCED and head.restoring.replaced:
        if accepts == UNREAD_MEMBERS and not (is_current and any(map(answers, holders))):
            return ""
        if not is_current:
            return QUORUM_RETURNS_LATE
    return "INV-12: a restore loses an acknowledged write without consent"


def _has_unsaved_write(state: State, node: Node, saved: int) -> bool:
    has_data = node.ec2 == RUNNING and node.data == OWN and node.member and node.cluster == state.head.cluster
    return bool(has_data) and state.written - node.missed > saved


def _after_late_write(before: State) -> str:
    """Judge a write that the old cluster acknowledges after the point of no return. No snapshot will have it."""
    if not before.truth.ended_by:
        return ""  # a restore by resizing has ended the cluster, and promises no fence

    accepts = _accepted_loss(before, before.truth.ended_by)
    if accepts == UNSAVED_DATA:
        return ""
    if before.truth.ended_with == UNFENCED:
        return "" if accepts == UNREAD_MEMBERS else QUORUM_RETURNS_LATE
    return "INV-12: the old cluster accepts a write after its fenced snapshot"


def _after_choice_of_data(before: State, head: Head) -> str:
    """Judge which snapshot the record names for the next cluster."""
    if head.restores and head.restores == before.truth.abandoned:
        return "INV-12: the abandoned request to restore by resizing replaces the data"

    old, new = before.head.restoring, head.restoring
    is_given_up = old.phase == REPLACING and new.phase == GIVEN_UP
    if is_given_up and not before.requested > old.request and not before.discards:
        return "INV-12: a restore fails after the point of no return, although nothing has overtaken it"
    return ""


def _after_forming(after: State) -> str:
    """Judge "done": the cluster has the requested data, or a later snapshot of it. Those have even numbers."""
    head = after.head
    if head.state != EXISTING or head.restoring.phase != DONE:
        return ""

    origins = {node.origin for node in after.nodes if node.data == OWN and node.cluster == head.cluster}
    if head.generation != head.restoring.generation:
        origins = {origin for origin in origins if origin % 2}
    return "INV-12: a restore is done, and the cluster has other data" if origins - {head.restoring.request} else ""

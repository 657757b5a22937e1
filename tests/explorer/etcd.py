"""The effects of membership changes. ``test_etcd_model.py`` compares them with those of the fake etcd."""

from tests.explorer.state import (
    ADD_LEARNER,
    ADD_VOTER,
    CONNECTED,
    EARLY,
    EMPTY,
    FOREIGN,
    HUNG,
    LEARNER,
    LEARNER_UNSTARTED,
    MOVE_LEADERSHIP,
    NO_CALL,
    NO_MEMBER,
    OFF,
    OWN,
    PROMOTE,
    READY,
    REMOVE,
    VOTER,
    VOTER_UNSTARTED,
    Node,
    State,
    has_quorum,
    is_active,
    with_node,
)
from tests.fakes.etcd_rules import Rules, Voters, refuses_addition, refuses_promotion, refuses_removal


def change(state: State, call: int, target: int, via: int, rules: Rules) -> State | None:
    """Return the state after the member ``via`` has made a change; None if it rejects the change."""
    asked = state.nodes[via]
    if asked.process not in (READY, EARLY) or not asked.member or not has_quorum(state.nodes, asked.cluster):
        return None
    if asked.member not in (VOTER, VOTER_UNSTARTED):
        return None
    if call in (ADD_LEARNER, ADD_VOTER):
        return _add(state, call, target, via, rules)
    if call == PROMOTE:
        return _promote(state, target, via, rules)
    if call == REMOVE:
        return _remove(state, target, via, rules)
    if call == MOVE_LEADERSHIP:
        return _move(state, target, via)
    raise AssertionError(call)


def _voters(state: State, via: int, rules: Rules) -> Voters:
    """Return the voters as the asked member counts them. From 3.5, this assumes that it does not notice a hang."""
    asked = state.nodes[via]
    voters = [n for n in state.nodes if n.member >= VOTER_UNSTARTED and n.cluster == asked.cluster]
    connected = sum(v.process in CONNECTED or (v.process == HUNG and not rules.notices_hung) for v in voters)
    unheard = asked.is_apart if len(voters) > 2 else 0
    return Voters(len(voters), sum(map(_is_named, voters)), connected - unheard)


def _is_named(node: Node) -> bool:
    """Whether etcd counts the member as started. Initial members have their names from the bootstrap list."""
    return node.member == VOTER or (node.member == VOTER_UNSTARTED and node.incarnation == 0)


def _add(state: State, call: int, target: int, via: int, rules: Rules) -> State | None:
    node, cluster = state.nodes[target], state.nodes[via].cluster
    if refuses_addition(rules, _voters(state, via, rules), as_learner=call == ADD_LEARNER):
        return None
    if node.member or (node.is_twin and any(n.is_twin and n.member for n in state.nodes)):
        return None
    if call == ADD_LEARNER and any(n.member in (LEARNER, LEARNER_UNSTARTED) for n in state.nodes):
        return None
    said = (
        node.entry,
        node.claimed,
        node.concluded,
        node.known,
        node.recalled,
        node.stuck,
        *(m.entry for m in node.notes),
    )
    used = {s.incarnation for s in said if s}
    if node.is_late:  # the delayed call names the old member ID
        state = with_node(state._replace(late=NO_CALL), target, is_late=0)
    return with_node(
        state,
        target,
        member=LEARNER_UNSTARTED if call == ADD_LEARNER else VOTER_UNSTARTED,
        cluster=cluster,
        incarnation=next(n for n in range(1, 9) if n not in used),
        is_caught_up=0,
        data=EMPTY if node.data == EMPTY else FOREIGN,
        has_file=0,
    )


def _promote(state: State, target: int, via: int, rules: Rules) -> State | None:
    node = state.nodes[target]
    if node.member >= VOTER_UNSTARTED:
        return state
    if node.member == NO_MEMBER or not node.is_caught_up:  # it may have died since: etcd compares logs alone
        return None
    if refuses_promotion(rules, _voters(state, via, rules)):
        return None
    return with_node(state, target, member=VOTER if node.member == LEARNER else VOTER_UNSTARTED)


def _remove(state: State, target: int, via: int, rules: Rules) -> State | None:
    node = state.nodes[target]
    if not node.member:
        return state
    if node.member >= VOTER_UNSTARTED:
        now, is_down = _voters(state, via, rules), target != via and node.process not in CONNECTED
        left_started = now.started - _is_named(node)
        if refuses_removal(rules, now, left=now.total - 1, left_started=left_started, is_down=is_down):
            return None
    return with_node(
        state,
        target,
        member=NO_MEMBER,
        leads=0,
        is_caught_up=0,
        damage=0,
        is_compared=0,
        process=OFF if node.process in CONNECTED else node.process,
        origin=0,
        data=FOREIGN if node.data == OWN else node.data if node.data == FOREIGN else EMPTY,
    )


def _move(state: State, target: int, via: int) -> State | None:
    if not state.nodes[via].leads or not is_active(state.nodes[target]):
        return None
    return with_node(with_node(state, via, leads=0), target, leads=1)

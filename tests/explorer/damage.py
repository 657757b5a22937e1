"""Databases whose data change on their own, their copies, and how etcd and the controller compare them."""

from collections.abc import Iterator

from tests.explorer.state import (
    EXISTING,
    OWN,
    READY,
    STORED,
    VOTER,
    VOTER_UNSTARTED,
    Node,
    State,
    Step,
    has_quorum,
    outdate,
    with_node,
)


def steps(state: State) -> Iterator[Step]:
    """Yield how data can be damaged or copied, and how that is detected."""
    budget, voters = state.budget, voters_of(state)
    is_led = state.head.state == EXISTING and has_quorum(state.nodes, state.head.cluster)
    for i, node in enumerate(state.nodes):
        if budget.damage and node.process == READY and node.data == OWN:
            paid = state._replace(budget=budget._replace(damage=budget.damage - 1))
            changed = 1 + max(n.damage for n in state.nodes)
            yield Step("the data of {0} change on its disk", i, outdate(with_node(paid, i, damage=changed)))
        if budget.copy and node.process == READY and node.member == VOTER and not node.leads and is_led:
            paid = state._replace(budget=budget._replace(copy=budget.copy - 1))
            copied = with_node(paid, i, damage=leaders_damage(state, node), is_compared=0)
            yield Step("{0} falls far behind, and gets a copy of the leader's database", i, outdate(copied))
    if not is_led or state.differs:
        return
    if len({n.damage for n in voters if n.process == READY}) > 1:
        yield Step("etcd finds that the data of its members differ", -1, outdate(state._replace(differs=1)))
    elif budget.damage and all(n.process == READY for n in voters) and not all(n.is_compared for n in voters):
        nodes = tuple([n._replace(is_compared=1) if n in voters else n for n in state.nodes])
        yield Step("the controller finds that all members have the same data", -1, state._replace(nodes=nodes))


def voters_of(state: State) -> list[Node]:
    """Return the voters of the recorded cluster."""
    return [n for n in state.nodes if n.member >= VOTER_UNSTARTED and n.cluster == state.head.cluster]


def leaders_damage(state: State, node: Node) -> int:
    """Return which wrong data a copy of the leader's database has."""
    return next((n.damage for n in state.nodes if n.leads and n.cluster == node.cluster), node.damage)


def is_replaceable(state: State, target: int) -> bool:
    """Whether a member has wrong data, of which there is a snapshot."""
    return state.nodes[target].damage > 0 and state.last[:2] == (state.head.saving, STORED)


def needs_no_operator(state: State) -> bool:
    """Whether a majority of all voters has the right data for certain, and all are well."""
    voters = voters_of(state)
    right = sum(n.is_compared and not n.damage for n in voters)
    return right > len(voters) // 2 and all(n.process == READY for n in voters)


def choose(state: State) -> State:
    """Let an operator repair the data."""
    return state._replace(nodes=tuple([n._replace(damage=0) for n in state.nodes]), differs=0)

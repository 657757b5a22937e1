"""Compares the explorer's etcd with the fake etcd, which tests/contract compares with real ones."""

import random

import pytest

from tests.explorer.paired_etcd import COUNT, PairedEtcd
from tests.explorer.state import (
    ADD_LEARNER,
    ADD_VOTER,
    LEARNER,
    LEARNER_UNSTARTED,
    MOVE_LEADERSHIP,
    PROMOTE,
    READY,
    REMOVE,
)

SEEDS, STEPS = 60, 80


@pytest.mark.parametrize("version", ["3.4.23", "3.5.1", "3.5.33"])  # their rules differ
def test_the_explorers_etcd_behaves_like_the_fake(version: str) -> None:
    results = [_simulate(random.Random(seed), version) for seed in range(SEEDS)]  # noqa: S311 - any order will do
    assert {call for taken, _ in results for call in taken} == {ADD_LEARNER, PROMOTE, REMOVE, MOVE_LEADERSHIP}
    assert sum(old for _, old in results) > 0, "no member answered with an outdated list"


def test_the_explorers_etcd_without_learners_behaves_like_the_fake() -> None:
    results = [_simulate(random.Random(seed), "2.3.8") for seed in range(SEEDS)]  # noqa: S311 - any order will do
    assert {call for taken, _ in results for call in taken} == {ADD_VOTER, REMOVE}


def _simulate(dice: random.Random, version: str) -> tuple[list[int], int]:
    """Take the same random steps in both. Return the calls that had an effect, and the number of outdated lists."""
    both, taken = PairedEtcd(version), []
    adds = ADD_LEARNER if both.fake.rules.has_learners else ADD_VOTER
    for _ in range(STEPS):
        nodes = both.state.nodes
        node = dice.randrange(COUNT)
        learners = [i for i, n in enumerate(nodes) if n.member in (LEARNER, LEARNER_UNSTARTED)]
        if learners and dice.random() < 0.5:
            node = learners[0]
        ready = [i for i, n in enumerate(nodes) if n.process == READY] or [0]
        asked = dice.choice(ready) if dice.random() < 0.7 else dice.randrange(COUNT)
        if dice.random() < 0.5:
            others = [PROMOTE, PROMOTE, REMOVE, MOVE_LEADERSHIP] if adds == ADD_LEARNER else [REMOVE]
            call = dice.choice([adds, adds, *others])
            if call == adds or nodes[node].member:
                before = both.state
                both.call(call, node, asked)
                taken += [call] * (both.state != before)
        else:
            both.happen(node, dice.choice(["start"] * 4 + ["catch up"] * 3 + ["crash", "hang", "hide", "cut", "learn"]))
        if dice.random() < 0.05:
            both.fall_apart(node)
        both.settle()
        both.compare()
        both.compare_lists()
    return taken, both.old_lists

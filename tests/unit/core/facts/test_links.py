"""How many failures a cluster with broken links tolerates."""

from itertools import combinations, permutations

import pytest

from etcd_aws_cluster.core.facts.links import can_elect, tolerated_failures


def links(text):
    """Return the links of a string such as ``"12 34"``."""
    return {frozenset(map(int, pair)) for pair in text.split()}


@pytest.mark.parametrize(
    ("voters", "serving", "broken", "tolerance"),
    [
        (3, 3, "", 1),
        (3, 3, "23", 0),
        (3, 1, "", -1),
        (4, 4, "23", 0),
        (5, 5, "23", 1),
        (5, 4, "23", 0),
        (5, 5, "25 35 45", 1),
        (5, 5, "23 45", 1),
        (5, 5, "24 25 34 35", 0),
    ],
)
def test_broken_links_lower_the_tolerance(voters, serving, broken, tolerance):
    assert tolerated_failures(set(range(1, serving + 1)), links(broken), voters=voters) == tolerance


def test_an_election_is_certain_exactly_if_someone_wins_for_each_order_of_the_logs():
    available = {1, 2, 3, 4}
    all_links = [frozenset(pair) for pair in combinations(available, 2)]

    def has_winner(shortest_first, broken):
        return any(
            sum({candidate, voter} not in broken for voter in shortest_first[: rank + 1]) >= 3
            for rank, candidate in enumerate(shortest_first)
        )

    for count in range(len(all_links) + 1):
        for broken in combinations(all_links, count):
            expected = all(has_winner(order, broken) for order in permutations(available))
            assert can_elect(available, broken, voters=5) == expected, broken

"""What broken links between voters mean for an election (docs/contributing/decisions/0010).

Followers talk to each other only in an election. So a cluster works without their links until its leader fails.
"""

from collections.abc import Collection
from itertools import combinations

from .model import MemberId
from .quorum import majority

Link = frozenset[MemberId]
"""The two members at the ends of a link."""


def can_elect(available: frozenset[MemberId], broken: Collection[Link], *, voters: int) -> bool:
    """Whether the available voters can elect a leader, whichever of them has the longest log.

    A voter that reaches no majority cannot win. If its log is the longest, it votes for nobody else either.
    """
    quorum = majority(voters)
    candidates = frozenset(
        voter for voter in available if sum(Link((voter, peer)) not in broken for peer in available) >= quorum
    )
    if len(candidates) < quorum:
        return False
    return candidates == available or can_elect(candidates, broken, voters=voters)


def tolerated_failures(serving: frozenset[MemberId], broken: Collection[Link], *, voters: int) -> int:
    """Return how many of the serving voters can fail, whichever they are. It is negative unless they are a majority."""
    spare = len(serving) - majority(voters)
    for failures in range(1, spare + 1):
        survivors = (serving - set(failed) for failed in combinations(serving, failures))
        if not all(can_elect(available, broken, voters=voters) for available in survivors):
            return failures - 1
    return spare

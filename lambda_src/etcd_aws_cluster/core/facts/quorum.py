"""How many voters a quorum needs (INV-2)."""


def majority(voters: int) -> int:
    """Return how many of the voters make a quorum."""
    return voters // 2 + 1


def survives(*, voters: int, unresponsive: int) -> bool:
    """Whether there is a quorum after a change.

    Count both numbers as they are after the change. A new voter counts as unresponsive, and a removed one not at all.
    For example, 3 voters can lose one. Adding a voter makes 4 with a quorum of 3, so all 3 old voters must respond.
    https://etcd.io/docs/v3.5/faq/#what-is-failure-tolerance
    """
    return voters - unresponsive >= majority(voters)


def allows_add(*, voters: int, unresponsive: int) -> bool:
    """Whether one more voter can be added, even if it never starts.

    Adding a second voter is always allowed, because a single-member cluster could never grow otherwise.
    """
    return voters == 1 or survives(voters=voters + 1, unresponsive=unresponsive + 1)

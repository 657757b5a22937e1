"""The part of the diagnosis that counts voters. The command and the remedies use it too, without an observation."""

from collections.abc import Sequence

from ...api.diagnosis import MemberState
from ..facts.quorum import survives


def is_majority_unavailable(voter_states: Sequence[MemberState]) -> bool:
    """Whether so many voters are known to be out of service that the others cannot have a quorum."""
    out = sum(not state.may_serve for state in voter_states)
    return not survives(voters=len(voter_states), unresponsive=out)


def is_majority_gone(voter_states: Sequence[MemberState]) -> bool:
    """Whether so many voters are terminated that the quorum cannot return."""
    gone = voter_states.count(MemberState.GONE)
    return gone > 0 and not survives(voters=len(voter_states), unresponsive=gone)


def is_majority_restarting(keeps_restarting: Sequence[bool]) -> bool:
    """Whether so many voters keep restarting that the others are no majority. The argument has a flag for each."""
    restarting = sum(keeps_restarting)
    return restarting > 0 and not survives(voters=len(keeps_restarting), unresponsive=restarting)

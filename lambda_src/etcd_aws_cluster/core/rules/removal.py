"""Removes a member for the rules that join, leave and replace, unless that could cost the quorum.

No change may cost the quorum, even if no unresponsive voter returns and a new member never starts (INV-2):

- With one of three voters down, only that voter can be removed, and none can be added.
- With one of five voters down, any one voter can be removed, or one can be added.
- With two of five voters down, only those two can be removed.
- If two of three voters cannot reach each other, the leader cannot be removed.

So a healthy voter is removed after its replacement has joined, and a dead voter before its replacement joins.
"""

from collections.abc import Sequence

from ..facts.model import Member
from ..observation.view import FormedCluster
from . import actions
from .actions import Act, Decision, Reason, Refuse


def remove_if_safe(cluster: FormedCluster, member: Member, reason: Reason) -> Decision:
    """Remove the member. Refuse if that could cost the quorum, or if it is the last voter."""
    if not cluster.can_remove(member):
        return _refuse_removal(cluster, member)
    return Act(action=actions.RemoveMember(member.member_id), reason=reason, detail=str(member))


def remove_first_safe(cluster: FormedCluster, members: Sequence[Member], reason: Reason) -> Decision | None:
    """Remove the first of these members that can be removed safely. Refuse if none of them can."""
    if not members:
        return None
    for member in members:
        if cluster.can_remove(member):
            return remove_if_safe(cluster, member, reason)
    return _refuse_removal(cluster, members[0])


def _refuse_removal(cluster: FormedCluster, member: Member) -> Refuse:
    if len(cluster.membership.voters) == 1 and not member.is_learner:
        reason = Reason.LAST_VOTER
    elif cluster.is_needed_as_leader(member):
        reason = Reason.LINK_BROKEN
    else:
        reason = Reason.QUORUM_AT_RISK
    return Refuse(reason=reason, detail=f"removing {member}")

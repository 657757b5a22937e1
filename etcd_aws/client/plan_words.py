"""Translates the names in the controller's plan into ordinary words, for printing."""

import re
from collections.abc import Mapping

from etcd_aws_cluster.api.reasons import Reason

from .status import Plan

ACTIONS_IN_WORDS: Mapping[str, str] = {
    "FormCluster": "form a new cluster",
    "AdoptCluster": "start managing the running cluster",
    "ConcludeFormation": "record whether the cluster has formed",
    "PublishRecord": "update the cluster's state in Parameter Store",
    "PublishInitialCluster": "write the member list to Parameter Store",
    "AddMember": "add member",
    "PromoteMember": "promote learner",
    "RemoveMember": "remove member",
    "MoveLeadership": "transfer leadership",
    "Defragment": "defragment member",
    "RaiseCorruptAlarm": "raise etcd's CORRUPT alarm",
    "DisarmAlarm": "disarm etcd alarm",
    "CompleteLifecycleAction": "complete lifecycle action",
    "MarkUnhealthy": "mark instance unhealthy",
    "TerminateInstance": "terminate instance",
    "RequestLastSnapshot": "request a final snapshot",
}
"""The printed form of each action, by the name that the status's JSON and the log use."""

_POSTPONED = re.compile(r"(?<=UTC: )\w+")
"""During a pause, the plan's detail has the name of the postponed action or wait after the time."""


def detail_suffix(plan: Plan) -> str:
    """Return a colon and the plan's detail, to follow its action or reason. It is empty if there is nothing to add."""
    # The detail of a changed member list has all peer URLs, which take several lines.
    if not plan.detail or plan.reason is Reason.MEMBERS_CHANGED:
        return ""
    return f": {_detail_in_words(plan)}"


def _detail_in_words(plan: Plan) -> str:
    """Return the plan's detail, with words instead of the name of what a pause postpones."""
    postponed = _POSTPONED.search(plan.detail)
    if plan.reason is not Reason.PAUSED or postponed is None:
        return plan.detail

    name = postponed.group()
    words = Reason[name].value if name in Reason.__members__ else action_in_words(name)
    subject = plan.detail[postponed.end() :].strip()
    return plan.detail[: postponed.start()] + (f"{words}: {subject}" if subject else words)


def action_in_words(action: str) -> str:
    """Return an action's printed form, or its name if the stack is newer than this command."""
    return ACTIONS_IN_WORDS.get(action, action)

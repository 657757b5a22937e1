"""Logs what the controller decides, with the facts behind each decision."""

from ..api.snapshots import REPLACED
from ..core.facts.model import MemberStatus
from ..core.observation.view import View
from ..core.rules.actions import Act, Decision, MarkUnhealthy, Reason, RemoveMember
from ..runtime.telemetry import Telemetry


class DecisionLog:
    """Logs the decisions of a run, but does not repeat them while the plan stays the same."""

    def __init__(self, telemetry: Telemetry) -> None:
        self._telemetry = telemetry
        self._logged: list[Decision] = []  # the current plan, followed by its outcomes

    def plan(self, view: View, decision: Decision) -> None:
        """Log the planner's decision, unless the planner made the same decision in the previous step."""
        if self._logged and self._logged[0] == decision:
            return
        self._logged = []
        self._add(view, decision)

    def outcome(self, view: View, planned: Act, outcome: Decision) -> None:
        """Log how an action has ended. The replacement of a faulty member is also reported, because faults recur."""
        self._add(view, outcome)

        may_recur = planned.reason in {Reason.KEEPS_RESTARTING, Reason.FAILS_CLIENTS}
        if may_recur and isinstance(planned.action, MarkUnhealthy):
            self._telemetry.replacement(planned.detail)

        match outcome:
            case Act(action=RemoveMember(), reason=Reason.DATA_WRONG, detail=member):
                self._telemetry.outage(f"removed the corrupt member {member}, after saving its data as {REPLACED}")

    def _add(self, view: View, decision: Decision) -> None:
        """Log a decision with the facts behind it, unless it has already been logged for the current plan."""
        if decision in self._logged:
            return
        self._logged.append(decision)

        facts: dict[str, object] = {}
        if isinstance(decision, Act):
            facts["action"] = type(decision.action).__name__
        record = view.stored.record
        facts["record"] = f"{record.state}, generation {record.generation}" if record else "none"
        facts["desired"] = view.group.desired
        facts["instances"] = {instance.instance_id: instance.lifecycle_raw for instance in view.group.instances}
        facts["members"] = {status.endpoint: _describe(status) for status in view.responding()}
        facts["errors"] = {status.endpoint: status.error for status in view.statuses if status.error}
        self._telemetry.decision(type(decision).__name__, decision.reason.name, decision.detail, **facts)


def _describe(status: MemberStatus) -> str:
    """Summarize a member for the log, as in ``<member ID> of <cluster ID>: leader, healthy``."""
    states = []
    if status.member_id is not None and status.leader_id == status.member_id:
        states.append("leader")
    if status.is_learner:
        states.append("learner")
    if status.is_linearizable:
        states.append("healthy")

    summary = ", ".join(states) or "unhealthy"
    return f"{status.member_id or 0:x} of {status.cluster_id or 0:x}: {summary}"

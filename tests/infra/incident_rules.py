"""What must hold during any incident. Each rule yields its violations.

The rules judge by what the fakes know, and by the traits of the faults. They never use the product's diagnosis.
"""

import itertools
import re
from collections.abc import Iterator, Mapping, Sequence
from statistics import mean
from typing import NamedTuple

from etcd_aws_cluster.api.alarms import ALARMS
from lab.truth import denies_writes, names_member
from tests.infra.faults import Situation, Trait
from tests.infra.incident import Minute, OperatorReport

_OUTAGE_PAGE_MIN = 3
_START_PAGE_MIN = 25
_CURE_MIN = 15
_AT_RISK_PAGE_MIN = 20
_RESTARTS_COUNTED_MIN = 16
"""By then, a member in any of the crash loops has started five times."""
_COMMAND = re.compile(r"\b(etcd-aws|etcdctl) [a-z]|run `")


def max_minutes(situation: Situation) -> int:
    """Return for how long an incident is followed, unless it is cured or somebody is paged before."""
    # With five voters, one that the controller keeps raises only MemberCountMismatch, which takes half an hour.
    return 38 if situation.size > 3 else 28


class IncidentTimeline(NamedTuple):
    """The course of an incident.

    Attributes:
        members: The voters before the faults began.
        at_fault: The members that got a fault.
        replaceable: The members whose fault may cost their place in the cluster.
        reports: What the product reported to its operator, by the number of minutes that had passed.
    """

    situation: Situation
    members: frozenset[str]
    at_fault: set[str]
    replaceable: set[str]
    minutes: Sequence[Minute]
    reports: Mapping[int, OperatorReport]

    @property
    def is_paged(self) -> bool:
        return any(minute.pages for minute in self.minutes)

    def unpaged_periods(self, length: int) -> Iterator[Sequence[Minute]]:
        """Yield each period of that many minutes by whose end nobody had been paged."""
        unpaged = list(itertools.takewhile(lambda minute: not minute.pages, self.minutes))
        for end in range(length, len(unpaged) + 1):
            yield unpaged[end - length : end]

    def has_lasting_failure(self, elapsed_min: int) -> bool:
        """Whether some member had been failing for so long that the product must have noticed."""
        return bool(self._persistently_failing(elapsed_min)) or self._keeps_restarting(elapsed_min)

    def _persistently_failing(self, elapsed_min: int) -> frozenset[str]:
        """Return the members whose clients failed when the operator asked, and had done so for two minutes."""
        if elapsed_min < 2:
            return frozenset()
        first, second = self.minutes[elapsed_min - 2 : elapsed_min]
        return self.reports[elapsed_min].failing & first.failing & second.failing

    def _keeps_restarting(self, elapsed_min: int) -> bool:
        """Whether a member was still in its crash loop after these minutes, and had started five times."""
        is_present = bool(self.at_fault & self.minutes[elapsed_min - 1].voters)
        can_be_counted = not self.situation.has_any(Trait.STOPS_CONTROLLER)
        restarts = self.situation.has_any(Trait.RESTARTS)
        return restarts and is_present and can_be_counted and elapsed_min >= _RESTARTS_COUNTED_MIN


# Alarms


def outages_page(timeline: IncidentTimeline) -> Iterator[str]:
    limit_min = _START_PAGE_MIN if timeline.situation.has_any(Trait.STARTS) else _OUTAGE_PAGE_MIN
    if timeline.situation.has_any(Trait.OF_AWS):
        limit_min += 2

    for period in timeline.unpaged_periods(limit_min):
        if all(minute.outage_share == 1 for minute in period):
            yield f"no page after {limit_min} minutes without writes"


def recurring_outages_page(timeline: IncidentTimeline) -> Iterator[str]:
    if timeline.situation.has_any(Trait.STARTS):
        return
    for length_min, share in ((15, 0.5), (25, 0.05)):
        for period in timeline.unpaged_periods(length_min):
            if mean(minute.outage_share for minute in period) > share:
                yield f"no page although writes failed for over {share:.0%} of {length_min} minutes"


def a_lasting_risk_pages(timeline: IncidentTimeline) -> Iterator[str]:
    """One more failure would end the quorum. A slow voter still counts for the quorum."""
    if timeline.situation.has_any(Trait.STARTS | Trait.SLOWS):
        return
    majority = timeline.situation.size // 2 + 1
    for period in timeline.unpaged_periods(_AT_RISK_PAGE_MIN):
        if all(len(minute.working) <= majority for minute in period):
            yield f"no page after {_AT_RISK_PAGE_MIN} minutes without a voter to spare"


def nobody_is_woken_needlessly(timeline: IncidentTimeline) -> Iterator[str]:
    situation = timeline.situation
    # A new process that cannot read the record has no address at which it could confirm a quorum.
    if not timeline.is_paged or {"parameter_errors", "cold_starts"} <= set(situation.names):
        return
    if situation.has_only(Trait.OF_AWS):
        yield "a page although nothing is wrong with etcd"
    elif _is_curable(timeline):
        yield "a page for what the controller can cure"
    elif situation.has_only(Trait.COSTS_NO_VOTER | Trait.OF_AWS) and not situation.has_any(Trait.HIDES):
        yield "a page for load"


# Members


def failing_members_are_replaced(timeline: IncidentTimeline) -> Iterator[str]:
    if not _is_curable(timeline):
        return
    if any(minute.failing or not minute.is_settled for minute in timeline.minutes[_CURE_MIN:]):
        yield f"not cured after {_CURE_MIN} minutes"


def failing_clients_are_reported(timeline: IncidentTimeline) -> Iterator[str]:
    if timeline.is_paged or len(timeline.minutes) < max_minutes(timeline.situation):
        return
    if all(minute.failing for minute in timeline.minutes[-5:]) and not timeline.minutes[-1].alarms:
        yield "clients keep failing, and no alarm is on"


def working_voters_stay(timeline: IncidentTimeline) -> Iterator[str]:
    if timeline.situation.has_any(Trait.STARTS):
        return
    if timeline.members - timeline.replaceable - timeline.minutes[-1].voters:
        yield "a voter was replaced, although that cannot help"

    for before, after in itertools.pairwise(timeline.minutes):
        has_lost_working_voter = bool(before.working - after.voters)
        if has_lost_working_voter and len(after.voters) < timeline.situation.size - 1:
            yield "a working voter was removed, although another one was missing already"


def no_vote_is_given_up_without_a_replacement(timeline: IncidentTimeline) -> Iterator[str]:
    """A voter that fails its clients still counts for the quorum, and the group shows that no other can come."""
    situation = timeline.situation
    still_votes = situation.has_only(Trait.OF_AWS | Trait.SLOWS | Trait.RESTARTS | Trait.LEAKS)
    if "launch_suspended" in situation.names and still_votes and timeline.members - timeline.minutes[-1].voters:
        yield "a voter was given up while Launch is suspended"


def replacements_are_rationed(timeline: IncidentTimeline) -> Iterator[str]:
    all_voters = timeline.members.union(*(minute.voters for minute in timeline.minutes))
    if timeline.situation.has_only(Trait.SLOWS) and len(all_voters - timeline.minutes[-1].voters) > 1:
        yield "two slow members were replaced within six hours"


def _is_curable(timeline: IncidentTimeline) -> bool:
    """Whether the controller has to cure all faults without a person."""
    situation = timeline.situation
    if not situation.has_only(Trait.CURABLE | Trait.OF_AWS) or situation.count(Trait.RATIONED) > 1:
        return False
    if situation.has_any(Trait.STOPS_CONTROLLER | Trait.STOPS_LAUNCHES):
        return False
    # Two failing members of three leave no quorum that a change of members could rely on.
    failing_members = len(situation.names) - situation.count(Trait.OF_AWS | Trait.SPARES_ETCD)
    return failing_members <= situation.size // 2


# The status


def nothing_denies_working_writes(timeline: IncidentTimeline) -> Iterator[str]:
    messages = [report.status for report in timeline.reports.values() if report.can_write]
    for minute in timeline.minutes:
        if minute.outage_share == 0 and not timeline.situation.has_any(Trait.STARTS):
            messages += [minute.log, *(ALARMS[name].notice for name in minute.alarms)]

    for claim in filter(denies_writes, "\n".join(messages).splitlines()):
        yield f"clients could write, but: {claim}"


def the_status_admits_failures(timeline: IncidentTimeline) -> Iterator[str]:
    for elapsed_min, report in timeline.reports.items():
        if report.is_called_healthy and timeline.has_lasting_failure(elapsed_min):
            yield "the status says healthy while clients fail"
        if timeline.minutes[elapsed_min - 1].pages and " is adding members" in report.status:
            yield "the status calls normal what somebody is paged for"


def the_status_names_the_members_at_fault(timeline: IncidentTimeline) -> Iterator[str]:
    """Within five minutes, a status names the members that have a single fault, and no other."""
    situation = timeline.situation
    if len(situation.names) > 1 or situation.size > 3 or situation.has_any(Trait.KNOWN_TO_GROUP):
        return
    if situation.faults[0].target in {None, "followers"}:  # without its followers, the leader is unhealthy too
        return

    statuses = [report.status for elapsed_min, report in timeline.reports.items() if elapsed_min <= 5]
    named = [{member for member in timeline.members if names_member(status, member)} for status in statuses]
    if timeline.at_fault not in named:
        yield "the status does not single out the members at fault"


def the_status_gives_usable_advice(timeline: IncidentTimeline) -> Iterator[str]:
    for report in timeline.reports.values():
        status = report.status
        is_failing = not timeline.situation.has_any(Trait.STARTS) and (report.failing or report.can_write is False)
        if is_failing and not report.is_called_healthy and not _COMMAND.search(status):
            yield "the status has no command to run"
        if "start no instance refresh" in status and "deploy another" in status:
            yield "the status forbids a refresh, and advises a deployment that starts one"


def a_leak_is_not_blamed_on_the_network_alone(timeline: IncidentTimeline) -> Iterator[str]:
    if not timeline.situation.has_any(Trait.LEAKS):
        return
    for report in timeline.reports.values():
        for advice in (report.status, report.guard):
            if "security groups" in advice and not re.search("leak|out of connections", advice):
                yield "a leak is blamed on the network"


# The guard, the window and the restore


def the_guard_tells_the_truth(timeline: IncidentTimeline) -> Iterator[str]:
    for report in timeline.reports.values():
        if report.can_write and re.search("without a quorum|[Tt]o recover the cluster", report.guard):
            yield "the guard says to recover a cluster that accepts writes"
        if timeline.situation.has_only(Trait.COSTS_NO_VOTER) and "has replaced it" in report.guard:
            yield "the guard says to wait for a replacement that will not come"
        if "lost_quorum" in timeline.situation.names and not report.guard:
            yield "the guard accepts a deployment without a quorum"


def the_window_updates_only_a_healthy_cluster(timeline: IncidentTimeline) -> Iterator[str]:
    for elapsed_min, report in timeline.reports.items():
        if report.window:
            continue
        if timeline.has_lasting_failure(elapsed_min):
            yield "the window accepts an image while clients fail"
        if timeline.situation.has_only(Trait.HIDES):
            yield "the window accepts an image although it cannot read a member"


def a_healthy_cluster_can_be_updated(timeline: IncidentTimeline) -> Iterator[str]:
    report = timeline.reports.get(len(timeline.minutes))
    has_recovered = _is_curable(timeline) and all(minute.is_settled for minute in timeline.minutes[-2:])
    if report and has_recovered and (report.guard or report.window):
        yield f"a healthy cluster is refused: {report.guard or report.window}"


def a_restore_spares_a_working_cluster(timeline: IncidentTimeline) -> Iterator[str]:
    """While no instance can launch, a cluster that accepts writes is not simply ended. One that is down is."""
    if "launch_suspended" in timeline.situation.names:
        if "hidden_majority" in timeline.situation.names:
            return  # the leader confirms the quorum, so the command leaves the refusal to the controller
        remedy = "resume-processes"
    elif "no_capacity" in timeline.situation.names:
        remedy = "--force"
    else:
        return

    is_down = "lost_quorum" in timeline.situation.names or "stall" in timeline.situation.names
    for elapsed_min, report in timeline.reports.items():
        if report.can_write and remedy not in report.restore:
            yield "restore --yes ends a working cluster, although no instance can launch"
        is_known_down = is_down and elapsed_min >= _OUTAGE_PAGE_MIN
        if is_known_down and report.restore:
            yield "restore --yes refuses a cluster that is down"


RULES = (
    outages_page,
    recurring_outages_page,
    a_lasting_risk_pages,
    nobody_is_woken_needlessly,
    failing_members_are_replaced,
    failing_clients_are_reported,
    working_voters_stay,
    no_vote_is_given_up_without_a_replacement,
    replacements_are_rationed,
    nothing_denies_working_writes,
    the_status_admits_failures,
    the_status_names_the_members_at_fault,
    the_status_gives_usable_advice,
    a_leak_is_not_blamed_on_the_network_alone,
    the_guard_tells_the_truth,
    the_window_updates_only_a_healthy_cluster,
    a_healthy_cluster_can_be_updated,
    a_restore_spares_a_working_cluster,
)

"""What must hold during any incident. Each rule yields its violations.

The rules judge by what the fakes know, and by the traits of the faults. They never use the product's diagnosis.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator, Mapping, Sequence
from statistics import mean
from typing import NamedTuple

from etcd_aws_cluster.api.alarms import ALARMS
from lab.truth import denies_writes, names_member
from tests.infra.faults import Situation, Trait
from tests.infra.incident import Answers, Minute

MAX_MINUTES = 28
"""For how long an incident is followed, unless it is cured or somebody is paged before."""
_OUTAGE_PAGE_MIN = 3
_START_PAGE_MIN = 25
_CURE_MIN = 15
_AT_RISK_PAGE_MIN = 20
_RESTARTS_COUNTED_MIN = 16
"""By then, a member in any of the crash loops has started five times."""
_COMMAND = re.compile(r"\b(etcd-aws|etcdctl) [a-z]|run `")


class Story(NamedTuple):
    """The course of an incident.

    Attributes:
        members: The voters before the faults began.
        at_fault: The members that got a fault.
        replaceable: The members whose fault may cost their place in the cluster.
        answers: What an operator was told, by the number of minutes that had passed.
    """

    situation: Situation
    members: frozenset[str]
    at_fault: set[str]
    replaceable: set[str]
    minutes: Sequence[Minute]
    answers: Mapping[int, Answers]

    @property
    def is_paged(self) -> bool:
        return any(minute.pages for minute in self.minutes)

    def unpaged_periods(self, length: int) -> Iterator[Sequence[Minute]]:
        """Yield each period of that many minutes by whose end nobody had been paged."""
        unpaged = list(itertools.takewhile(lambda minute: not minute.pages, self.minutes))
        for end in range(length, len(unpaged) + 1):
            yield unpaged[end - length : end]

    def keep_failing(self, number: int) -> frozenset[str]:
        """Return the members whose clients failed when the operator asked, and had done so for two minutes."""
        if number < 2:
            return frozenset()
        return self.answers[number].failing.intersection(*(m.failing for m in self.minutes[number - 2 : number]))

    def keeps_restarting(self, number: int) -> bool:
        """Whether a member was still in its crash loop after that many minutes, and had started five times."""
        is_present = bool(self.at_fault & self.minutes[number - 1].voters)
        can_be_counted = not self.situation.count(Trait.STOPS_CONTROLLER)
        return (
            bool(self.situation.count(Trait.RESTARTS))
            and is_present
            and can_be_counted
            and number >= _RESTARTS_COUNTED_MIN
        )


# Alarms


def outages_page(story: Story) -> Iterator[str]:
    limit_min = _START_PAGE_MIN if story.situation.count(Trait.STARTS) else _OUTAGE_PAGE_MIN
    if story.situation.count(Trait.OF_AWS):
        limit_min += 2

    for period in story.unpaged_periods(limit_min):
        if all(minute.outage_share == 1 for minute in period):
            yield f"no page after {limit_min} minutes without writes"


def recurring_outages_page(story: Story) -> Iterator[str]:
    if story.situation.count(Trait.STARTS):
        return
    for length_min, share in ((15, 0.5), (25, 0.05)):
        for period in story.unpaged_periods(length_min):
            if mean(minute.outage_share for minute in period) > share:
                yield f"no page although writes failed for over {share:.0%} of {length_min} minutes"


def a_lasting_risk_pages(story: Story) -> Iterator[str]:
    """One more failure would end the quorum. A slow voter still counts for the quorum."""
    if story.situation.count(Trait.STARTS | Trait.SLOWS):
        return
    majority = story.situation.size // 2 + 1
    for period in story.unpaged_periods(_AT_RISK_PAGE_MIN):
        if all(len(minute.working) <= majority for minute in period):
            yield f"no page after {_AT_RISK_PAGE_MIN} minutes without a voter to spare"


def nobody_is_woken_needlessly(story: Story) -> Iterator[str]:
    situation = story.situation
    # A new process that cannot read the record has no address at which it could confirm a quorum.
    if not story.is_paged or {"parameter_errors", "cold_starts"} <= set(situation.names):
        return
    if situation.has_only(Trait.OF_AWS):
        yield "a page although nothing is wrong with etcd"
    elif _is_curable(story):
        yield "a page for what the controller can cure"
    elif situation.has_only(Trait.COSTS_NO_VOTER | Trait.OF_AWS) and not situation.count(Trait.HIDES):
        yield "a page for load"


# Members


def failing_members_are_replaced(story: Story) -> Iterator[str]:
    if not _is_curable(story):
        return
    if any(minute.failing or not minute.is_settled for minute in story.minutes[_CURE_MIN:]):
        yield f"not cured after {_CURE_MIN} minutes"


def failing_clients_are_reported(story: Story) -> Iterator[str]:
    if story.is_paged or len(story.minutes) < MAX_MINUTES:
        return
    if all(minute.failing for minute in story.minutes[-5:]) and not story.minutes[-1].alarms:
        yield "clients keep failing, and no alarm is on"


def working_voters_stay(story: Story) -> Iterator[str]:
    if story.situation.count(Trait.STARTS):
        return
    if story.members - story.replaceable - story.minutes[-1].voters:
        yield "a voter was replaced, although that cannot help"

    for before, after in itertools.pairwise(story.minutes):
        has_lost_working_voter = bool(before.working - after.voters)
        if has_lost_working_voter and len(after.voters) < story.situation.size - 1:
            yield "a working voter was removed, although another one was missing already"


def replacements_are_rationed(story: Story) -> Iterator[str]:
    all_voters = story.members.union(*(minute.voters for minute in story.minutes))
    if story.situation.has_only(Trait.SLOWS) and len(all_voters - story.minutes[-1].voters) > 1:
        yield "two slow members were replaced within six hours"


def _is_curable(story: Story) -> bool:
    """Whether the controller has to cure all faults without a person."""
    situation = story.situation
    if not situation.has_only(Trait.CURABLE | Trait.OF_AWS) or situation.count(Trait.RATIONED) > 1:
        return False
    if situation.count(Trait.STOPS_CONTROLLER | Trait.STOPS_LAUNCHES):
        return False
    # Two failing members of three leave no quorum that a change of members could rely on.
    failing_members = len(situation.names) - situation.count(Trait.OF_AWS | Trait.SPARES_ETCD)
    return failing_members <= situation.size // 2


# The status


def nothing_denies_working_writes(story: Story) -> Iterator[str]:
    texts = [answers.status for answers in story.answers.values() if answers.can_write]
    for minute in story.minutes:
        if minute.outage_share == 0 and not story.situation.count(Trait.STARTS):
            texts += [minute.log, *(ALARMS[name].notice for name in minute.alarms)]

    for claim in filter(denies_writes, "\n".join(texts).splitlines()):
        yield f"clients could write, but: {claim}"


def the_status_admits_failures(story: Story) -> Iterator[str]:
    for number, answers in story.answers.items():
        if answers.is_called_healthy and (story.keep_failing(number) or story.keeps_restarting(number)):
            yield "the status says healthy while clients fail"
        if story.minutes[number - 1].pages and " is adding members" in answers.status:
            yield "the status calls normal what somebody is paged for"


def the_status_names_the_members_at_fault(story: Story) -> Iterator[str]:
    """Within five minutes, a status names the members that have a single fault, and no other."""
    situation = story.situation
    if len(situation.names) > 1 or situation.size > 3 or situation.count(Trait.KNOWN_TO_GROUP):
        return
    if situation.faults[0].target in {None, "followers"}:  # without its followers, the leader is unhealthy too
        return

    statuses = [answers.status for number, answers in story.answers.items() if number <= 5]
    named = [{member for member in story.members if names_member(status, member)} for status in statuses]
    if story.at_fault not in named:
        yield "the status does not single out the members at fault"


def the_status_gives_usable_advice(story: Story) -> Iterator[str]:
    for answers in story.answers.values():
        status = answers.status
        is_failing = not story.situation.count(Trait.STARTS) and (answers.failing or answers.can_write is False)
        if is_failing and not answers.is_called_healthy and not _COMMAND.search(status):
            yield "the status has no command to run"
        if "start no instance refresh" in status and "deploy another" in status:
            yield "the status forbids a refresh, and advises a deployment that starts one"


def a_leak_is_not_blamed_on_the_network_alone(story: Story) -> Iterator[str]:
    if not story.situation.count(Trait.LEAKS):
        return
    for answers in story.answers.values():
        for advice in (answers.status, answers.guard):
            if "security groups" in advice and not re.search("leak|out of connections", advice):
                yield "a leak is blamed on the network"


# The guard, the window and the restore


def the_guard_tells_the_truth(story: Story) -> Iterator[str]:
    for answers in story.answers.values():
        if answers.can_write and re.search("without a quorum|[Tt]o recover the cluster", answers.guard):
            yield "the guard says to recover a cluster that accepts writes"
        if story.situation.has_only(Trait.COSTS_NO_VOTER) and "has replaced it" in answers.guard:
            yield "the guard says to wait for a replacement that will not come"
        if "lost_quorum" in story.situation.names and not answers.guard:
            yield "the guard accepts a deployment without a quorum"


def the_window_updates_only_a_healthy_cluster(story: Story) -> Iterator[str]:
    for number, answers in story.answers.items():
        if answers.window:
            continue
        if story.keep_failing(number) or story.keeps_restarting(number):
            yield "the window accepts an image while clients fail"
        if story.situation.has_only(Trait.HIDES):
            yield "the window accepts an image although it cannot read a member"


def a_healthy_cluster_can_be_updated(story: Story) -> Iterator[str]:
    answers = story.answers.get(len(story.minutes))
    has_recovered = _is_curable(story) and all(minute.is_settled for minute in story.minutes[-2:])
    if answers and has_recovered and (answers.guard or answers.window):
        yield f"a healthy cluster is refused: {answers.guard or answers.window}"


def a_restore_spares_a_working_cluster(story: Story) -> Iterator[str]:
    """While launches fail, ending a cluster that accepts writes needs --force. Ending one that is down does not."""
    if "no_capacity" not in story.situation.names:
        return
    for number, answers in story.answers.items():
        if answers.can_write and "--force" not in answers.restore:
            yield "restore --yes ends a working cluster, although launches fail"
        is_known_down = number >= _OUTAGE_PAGE_MIN and not {"lost_quorum", "stall"}.isdisjoint(story.situation.names)
        if is_known_down and answers.restore:
            yield "restore --yes refuses a cluster that is down"


RULES = (
    outages_page,
    recurring_outages_page,
    a_lasting_risk_pages,
    nobody_is_woken_needlessly,
    failing_members_are_replaced,
    failing_clients_are_reported,
    working_voters_stay,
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

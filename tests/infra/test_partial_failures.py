"""During faults, alone and in pairs, the product's actions and words agree with what clients experience.

``faults.py`` has the faults, and ``incident_rules.py`` the rules. To follow one situation minute by minute:

    pytest tests/infra/test_partial_failures.py -k "[slow_follower+no_capacity]" -rP
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

import pytest

from etcd_aws_cluster.api.metrics import Metric
from tests.fakes.fake_membership import READ_TIMEOUT_S
from tests.infra.faults import Situation, Trait, situations
from tests.infra.incident import IncidentRecorder, Minute
from tests.infra.incident_rules import RULES, IncidentTimeline, max_minutes
from tests.support.templates import HTTPS, synthesize

SETTINGS = HTTPS | {"etcd:continuous_backup": True, "etcd:auth": True, "etcd:etcd_version": "3.7"}
MINUTES = 16
_QUIET_MIN = 4


@pytest.fixture(scope="module")
def template():
    return synthesize(SETTINGS)


@pytest.fixture
def incident(template):
    with IncidentRecorder(template, datetime(2027, 1, 4, 18, 1, tzinfo=UTC)) as incident:
        incident.deploy()
        incident.run_minutes(2)
        yield incident


def follow(incident: IncidentRecorder, situation: Situation) -> IncidentTimeline:
    """Begin a situation, and follow it until it is cured or somebody is paged."""
    incident.skip_backups()
    world = incident.world
    world.group.desired = situation.size
    while not world.is_as_desired():
        incident.run_minutes(2)
    members = frozenset(world.voters())
    replaceable = situation.replaceable(incident)
    at_fault = situation.begin(incident)

    asked_after_min = times_to_ask(situation)
    minutes = []
    reports = {}
    for number in range(1, max_minutes(situation) + 1):
        minutes.append(incident.record_minute())
        is_last = number == max_minutes(situation) or is_over(situation, minutes, at_fault)
        if (is_last or number in asked_after_min) and (report := incident.operator_report()):
            reports[number] = report
        if is_last:
            break
    return IncidentTimeline(situation, members, at_fault, replaceable, minutes, reports)


def times_to_ask(situation: Situation) -> Sequence[int]:
    """Return after which minutes the operator asks, besides the last. Asking takes longer than a minute's run."""
    if len(situation.names) > 1:
        return (5,)
    if situation.has_any(Trait.RESTARTS):  # the member may run whenever the operator asks
        return (1, 2, 3, 4, 5, MINUTES)
    return (1, 4, MINUTES)


def is_over(situation: Situation, minutes: Sequence[Minute], at_fault: set[str]) -> bool:
    """Whether somebody has been paged, or the cluster has worked for some minutes without the members at fault."""
    if len(minutes) < _QUIET_MIN + 1:
        return False
    if minutes[-1].pages:
        return True
    if situation.has_only(Trait.OF_AWS):
        return len(minutes) == MINUTES
    return all(minute.is_settled and not minute.voters & at_fault for minute in minutes[-_QUIET_MIN:])


def describe(timeline: IncidentTimeline) -> Iterator[str]:
    for number, minute in enumerate(timeline.minutes, 1):
        yield (
            f"Minute {number}: no writes {minute.outage_share:.0%}, failing {sorted(minute.failing)}, "
            f"voters {sorted(minute.voters)}, alarms {sorted(minute.alarms)}"
        )
        if report := timeline.reports.get(number):
            yield f"{report.status}Guard: {report.guard}\nWindow: {report.window}\nRestore: {report.restore}\n"


@pytest.mark.parametrize("situation", list(situations()), ids=str)
def test_actions_and_words_agree_with_what_clients_experience(incident, situation):
    timeline = follow(incident, situation)

    print(*describe(timeline), sep="\n")  # noqa: T201 - pytest shows it after a failure
    violations = sorted({violation for rule in RULES for violation in rule(timeline)})
    assert not violations, "; ".join(violations)


@pytest.mark.parametrize("fault", ["all_barely_work", "all_hidden", "all_exhausted"])
def test_a_quorum_that_cannot_be_confirmed_pages_although_clients_can_write(incident, fault):
    Situation([fault]).begin(incident)

    *_, minute = incident.record(3)

    assert (minute.outage_share, minute.pages) == (0, {"QuorumLost"})
    assert "NO QUORUM CONFIRMED" in incident.operator_report().status


@pytest.mark.parametrize(
    ("fault", "has_root_certificate"),
    [("all_slow", True), ("all_slow", False), ("logins_at_all", True)],
)
def test_a_slow_cluster_pages_nobody_keeps_its_members_and_is_backed_up(incident, fault, has_root_certificate):
    incident.gateway.has_root_certificate = has_root_certificate
    members = Situation([fault]).begin(incident)
    began = incident.now
    incident.world.write()

    minutes = incident.record(MINUTES)

    assert not any(minute.pages for minute in minutes)
    assert incident.world.voters() == members
    assert [time for time, _ in incident.points[Metric.BACKUP_SIZE] if time > began], "a snapshot was taken"
    assert {value for time, value in incident.points[Metric.CHANGES_STORED] if time > began} == {1}


@pytest.mark.parametrize("has_root_certificate", [True, False])
def test_quorum_reads_that_outlast_the_usual_timeout_page_nobody(incident, has_root_certificate):
    incident.gateway.has_root_certificate = has_root_certificate
    etcd = incident.world.etcd
    voters = incident.world.voters()
    for voter in voters:
        etcd.slow_disk(voter, 1.5)
    assert all(etcd.quorum_read_s(voter) > READ_TIMEOUT_S for voter in voters)

    assert not any(minute.pages for minute in incident.record(5))


@pytest.mark.parametrize(("sync_s", "alarms"), [(0.01, set()), (0.08, {"SlowDisk"})], ids=["gp3", "slow"])
def test_slow_disk_fires_long_before_writes_take_half_a_second(incident, sync_s, alarms):
    for member in incident.world.voters():
        incident.world.etcd.slow_disk(member, sync_s)

    *_, minute = incident.record(MINUTES)

    assert incident.world.etcd.write_s(incident.world.leader()) < 0.15
    assert minute.alarms == alarms
    assert incident.gateway.certificate_uses == 0, "a cluster whose logins succeed needs no root certificate"

"""When JoinTimeout shows a problem of new instances. test_outside_events.py checks what the commands print."""

import pytest

from etcd_aws.client.join_timeout import has_failed_join
from etcd_aws.client.status import parse_status
from tests.support.statuses import printed, status
from tests.world import World, formed


def minutes_ago(minutes):
    return f"2026-12-17T03:{59 - minutes:02}:00+00:00"


ALARM = {"alarms": ["JoinTimeout"], "observed_at": minutes_ago(0)}
FORMING = {"service": "no_cluster", "stage": "forming"}
RESTORED = {"resumed_at": minutes_ago(29)}

FAILED_JOINS = {
    "serving": {},
    "stopped": {"service": "no_cluster", "stage": "stopped"},
    "failed formation": FORMING | {"formation_failed": True},
    "overdue formation": FORMING | {"start_began_at": minutes_ago(15)},
    "restored long ago": {"resumed_at": minutes_ago(30)},
    "restored with too few voters": RESTORED | {"size": 5},
}
OUTAGES = {
    "down": {"service": "down", "failure_tolerance": -2},
    "unconfirmed": {"service": "unknown", "failure_tolerance": -2},
    "stalled": {"service": "stalled"},
    "forming": FORMING | {"start_began_at": minutes_ago(14)},
    "forming in an old stack": FORMING,
    "restored": RESTORED | {"size": 3},
}


@pytest.mark.parametrize("facts", FAILED_JOINS.values(), ids=FAILED_JOINS)
def test_the_alarm_shows_a_failed_join(facts):
    assert has_failed_join(parse_status(status(formed(3)) | ALARM | facts))


@pytest.mark.parametrize("facts", OUTAGES.values(), ids=OUTAGES)
def test_an_outage_explains_the_alarm(facts):
    assert not has_failed_join(parse_status(status(formed(3)) | ALARM | facts))


@pytest.mark.parametrize(
    ("lifecycle", "age_min", "has_failed"),
    [("Pending:Wait", 14, False), ("Pending:Wait", 15, True), ("Terminating:Wait", 14, True)],
)
def test_a_restored_cluster_may_have_a_booting_voter_but_no_overdue_or_leaving_one(lifecycle, age_min, has_failed):
    response = status(formed(3)) | ALARM | {"resumed_at": minutes_ago(age_min)}
    response["instances"][0]["lifecycle"] = lifecycle
    assert has_failed_join(parse_status(response)) is has_failed


def test_after_a_restore_the_status_says_that_the_alarm_will_clear(capsys):
    assert "JoinTimeout: Each instance is a member now" in printed(capsys, status(formed(3)) | ALARM | RESTORED)


def test_the_status_explains_an_earlier_alarm_and_calls_booting_members_joining(capsys):
    world = World(desired=3)
    world.boots = dict.fromkeys(["i-0001", "i-0002", "i-0003"], False)
    world.live(minutes=1)

    output = printed(capsys, status(world) | {"alarms": ["JoinTimeout"]})

    assert "JoinTimeout: No instance can join without a quorum" in output
    assert "joining, and not ready yet" in output

"""When JoinTimeout shows a problem of new instances. test_outside_events.py checks what the commands print."""

import pytest

from etcd_aws.client.join_timeout import has_failed_join
from etcd_aws.client.status import parse_status
from etcd_aws.messages.launch_risks import Evidence, launch_risks
from tests.support.statuses import printed, status
from tests.unit.command.outside_events import EventHarness, delete_the_agent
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
    "forming since an unknown time": FORMING,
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


def test_in_a_restored_cluster_a_waiting_instance_that_is_no_voter_has_failed_to_join():
    response = status(formed(3)) | ALARM | {"resumed_at": minutes_ago(14)}
    waiting = response["instances"][0] | {"id": "i-0004", "lifecycle": "Pending:Wait"}
    response["instances"] = [*response["instances"], waiting]
    assert has_failed_join(parse_status(response))


def status_with_fourth_member(facts, **member):
    response = status(formed(3)) | ALARM | facts
    fourth = response["members"][0] | {"instance": "i-0004", "healthy": False} | member
    return parse_status(response | {"members": [*response["members"], fourth]})


@pytest.mark.parametrize("outage", ["down", "unconfirmed", "stalled"])
@pytest.mark.parametrize(
    ("role", "is_running", "has_failed"), [("learner", False, True), ("learner", True, False), ("voter", False, False)]
)
def test_in_an_outage_only_a_learner_that_is_not_running_has_failed_to_join(outage, role, is_running, has_failed):
    assert has_failed_join(status_with_fourth_member(OUTAGES[outage], role=role, running=is_running)) is has_failed


def test_a_failed_join_is_only_a_warning_while_most_voters_are_out_of_reach():
    out_of_reach = status_with_fourth_member({"failure_tolerance": -1}, role="learner", running=False)

    (risk,) = launch_risks(out_of_reach, {"DesiredCapacity": 5})

    assert risk.evidence is Evidence.POSSIBLE


@pytest.mark.parametrize("outage_min", [3, 25])
@pytest.mark.parametrize("do_joins_fail", [True, False], ids=["failing joins", "working joins"])
def test_in_an_outage_the_commands_warn_only_of_joins_that_failed_before_it(
    monkeypatch, capsys, do_joins_fail, outage_min
):
    cluster = EventHarness(monkeypatch, capsys)
    cluster.back_up()
    if do_joins_fail:
        delete_the_agent(cluster)
    cluster.lose_instances(1)
    cluster.wait(minutes=25)
    cluster.lose_instances(1 if do_joins_fail else 2)
    cluster.wait(minutes=outage_min)
    assert not cluster.world.write()

    _, status_output = cluster.run("status etcd")
    cluster.interrupt_at_step(0)
    _, restore_output = cluster.run("restore etcd --yes")

    assert ("explain JoinTimeout" in status_output) is do_joins_fail
    assert ("new instances may not start" in restore_output) is do_joins_fail
    assert "restore-request" in cluster.world.store.parameters


def test_after_a_restore_the_status_says_that_the_alarm_will_clear(capsys):
    assert "JoinTimeout: Each instance is a member now" in printed(capsys, status(formed(3)) | ALARM | RESTORED)


def test_the_status_explains_an_earlier_alarm_and_calls_booting_members_joining(capsys):
    world = World(desired=3)
    world.boots = dict.fromkeys(["i-0001", "i-0002", "i-0003"], False)
    world.live(minutes=1)

    output = printed(capsys, status(world) | {"alarms": ["JoinTimeout"]})

    assert "JoinTimeout: No instance can join without a quorum" in output
    assert "joining, and not ready yet" in output

"""The checks of a partial failure: what the product reports and does, against what the clients experienced."""

import json
from dataclasses import replace

import pytest

from lab.history import Write
from lab.kv import Header
from lab.torture.incidents import INCIDENTS, Failure, Incident, Quorum, Remedy, Target
from lab.torture.partial import checker
from lab.torture.partial.evidence import Evidence, Run, StatusReading, parse_runs, shows_failed_move
from lab.torture.schedule import Schedule
from tests.fakes.fake_session import aws_error
from tests.world import formed

MEMBERS = ["i-1", "i-2", "i-3"]
HEALTHY = "etcd is healthy   3 of 3 voters healthy, tolerates 1 failure"
NO_QUORUM = "etcd is UNAVAILABLE   0 of 3 voters healthy, NO QUORUM"
UNCONFIRMED = "etcd is of UNKNOWN health   0 of 3 voters healthy, NO QUORUM CONFIRMED"
SLOW_LEADER = Incident(Failure.SLOW_DISK, Target.LEADER, remedy=Remedy.MOVE_LEADERSHIP)
CUT_LINK = Incident(Failure.PARTITION, Target.LEADER_AND_FOLLOWER, remedy=Remedy.MOVE_LEADERSHIP)
ONE_HANGS = Incident(Failure.HANGING_DISK, Target.LEADER, remedy=Remedy.REPLACE)
ALL_HANG = Incident(Failure.HANGING_DISK, Target.ALL, Quorum.LOST)
ALL_CUT_OFF = Incident(Failure.CONTROLLER_CUT_OFF, Target.ALL, Quorum.UNCONFIRMED)


def writes(since: int, until: int, *, term: int = 2) -> list[Write]:
    return [Write(f"k{at}", "v", Header(1, 1, at, term), 1, at, at + 0.5) for at in range(since, until)]


def status(headline: str = HEALTHY, notes: str = "", **sync_ms: float) -> StatusReading:
    text = f"{headline}\n\n{' '.join(MEMBERS)}\n\n{notes}"
    by_instance = {name.replace("_", "-"): value for name, value in sync_ms.items()}
    return StatusReading(began=20, ended=25, text=text, has_quorum="NO QUORUM" not in headline, sync_ms=by_instance)


def runs(*quorum_lost: int, unread_members: int = 0) -> list[Run]:
    return [
        Run(began=20 + 10 * number, ended=30 + 10 * number, quorum_lost=bool(value), unread_members=unread_members)
        for number, value in enumerate(quorum_lost)
    ]


def evidence(**facts) -> Evidence:
    usual = Evidence(
        members=MEMBERS,
        at_fault=["i-1"],
        first_leader="i-1",
        leader="i-1",
        began=10,
        writes=writes(0, 100),
        runs=runs(0, 0, 0),
    )
    return replace(usual, **facts)


def outage(**facts) -> Evidence:
    reading = status(NO_QUORUM, "i-1, i-2, i-3 are unhealthy: timeout")
    return evidence(**{"at_fault": MEMBERS, "writes": writes(0, 10), "statuses": [reading], **facts})


def test_the_first_20_seeds_have_each_incident_and_each_failure():
    incidents = {Schedule.of(seed).incident for seed in range(1, 21)}
    assert incidents == set(INCIDENTS)
    assert {incident.failure for incident in incidents} == set(Failure)


@pytest.mark.parametrize("failure", [Failure.SLOW_DISK, Failure.HANGING_DISK])
def test_disks_fail_on_the_leader_a_follower_and_all_members(failure):
    targets = {incident.target for incident in INCIDENTS if incident.failure is failure}
    assert targets == {Target.LEADER, Target.FOLLOWER, Target.ALL}


def test_a_status_may_not_deny_writes_that_succeed():
    (problem,) = checker.judge(SLOW_LEADER, evidence(statuses=[status(NO_QUORUM)]))
    assert "clients could write" in problem


@pytest.mark.parametrize(
    "reading", [status(UNCONFIRMED), status(notes="QuorumAtRisk: if one more voter fails, etcd accepts no writes.")]
)
def test_a_doubt_or_a_warning_is_no_denial(reading):
    assert checker.judge(ALL_CUT_OFF, evidence(statuses=[reading])) == []


@pytest.mark.parametrize(
    "acknowledged",
    [writes(0, 22) + writes(23, 100, term=3), writes(0, 19) + writes(26, 100), writes(0, 24)],
    ids=["an election", "no write meanwhile", "no write afterwards"],
)
def test_a_status_may_report_no_quorum_if_the_clients_noticed_it_too(acknowledged):
    assert checker.judge(ONE_HANGS, evidence(statuses=[status(NO_QUORUM)], writes=acknowledged)) == []


def test_the_metric_may_page_beside_writes_only_if_most_members_cannot_be_read():
    (problem,) = checker.judge(SLOW_LEADER, evidence(runs=runs(0, 1, unread_members=1)))
    assert "QuorumLost was 1" in problem
    assert checker.judge(SLOW_LEADER, evidence(runs=runs(0, 1, unread_members=2))) == []


def test_a_slow_cluster_whose_quorum_is_never_confirmed_for_long_fails():
    slow = evidence(statuses=[status(i_1=300)])
    assert checker.missing_reports(SLOW_LEADER, slow) == []
    (missing,) = checker.missing_reports(SLOW_LEADER, replace(slow, runs=runs(0, 1, 0, 0, 1, unread_members=3)))
    assert "QuorumLost was not 0" in missing


def test_an_outage_must_page():
    assert checker.missing_reports(ALL_HANG, outage(runs=runs(0, 1, 1, 1))) == []
    (missing,) = checker.missing_reports(ALL_HANG, outage(runs=runs(0, 0, 0, 0)))
    assert "QuorumLost was not 1" in missing


def test_an_outage_must_page_until_it_ends():
    assert checker.judge(ALL_HANG, outage(runs=runs(0, 1, 1, 1))) == []
    (problem,) = checker.judge(ALL_HANG, outage(runs=runs(1, 1, 1, 0)))
    assert "returned to 0" in problem


def test_an_incident_proves_nothing_unless_the_clients_experience_what_it_is_meant_to_cause():
    assert checker.missing_reports(ALL_HANG, outage(runs=runs(1, 1, 1), writes=writes(0, 100)))
    assert checker.missing_reports(ALL_CUT_OFF, outage(runs=runs(1, 1, 1)))


def test_an_unconfirmed_quorum_must_page_too():
    reading = status(UNCONFIRMED, "i-1, i-2, i-3 are unhealthy: timeout")
    cut_off = evidence(at_fault=MEMBERS, statuses=[reading])
    assert checker.missing_reports(ALL_CUT_OFF, replace(cut_off, runs=runs(1, 1, 1))) == []
    assert checker.missing_reports(ALL_CUT_OFF, cut_off)


@pytest.mark.parametrize(
    ("incident", "reading", "is_named"),
    [
        (ONE_HANGS, status(notes="i-1 is unhealthy: timeout"), True),
        (ONE_HANGS, status(), False),
        (ONE_HANGS, status(notes="i-2 is unhealthy: timeout"), False),
        (ONE_HANGS, status(notes="i-1, i-2 are unhealthy: timeout"), False),
        (SLOW_LEADER, status(i_1=290, i_2=3), True),
        (SLOW_LEADER, status(i_1=3, i_2=290), False),
    ],
)
def test_the_status_must_name_exactly_the_member_at_fault(incident, reading, is_named):
    missing = checker.missing_reports(incident, evidence(statuses=[reading]))
    assert (missing == []) is is_named


def test_a_slow_leader_must_lose_the_leadership_and_keep_its_instance():
    waited = evidence(resumed=0, runs=runs(0, 0, 0, 0))
    assert checker.missing_remedy(SLOW_LEADER, waited) == ["the leadership was not moved away from i-1"]
    assert checker.missing_remedy(SLOW_LEADER, replace(waited, leader="i-2")) == []
    assert checker.judge(SLOW_LEADER, replace(waited, replaced=["i-1"])) == ["i-1 was replaced without need"]


def test_only_the_member_that_hangs_must_and_may_be_replaced():
    assert checker.missing_remedy(ONE_HANGS, evidence()) == ["i-1 was not replaced"]
    assert checker.missing_remedy(ONE_HANGS, evidence(replaced=["i-1"])) == []
    assert checker.judge(ONE_HANGS, evidence(replaced=["i-1", "i-2"])) == ["i-2 was replaced without need"]


def test_the_failure_lasts_until_the_controller_could_have_done_harm():
    assert checker.missing_remedy(ALL_HANG, outage(resumed=30))
    assert checker.missing_remedy(ALL_HANG, outage(resumed=30, runs=runs(1, 1, 1, 1, 1, 1))) == []


def test_the_leadership_stays_during_a_pause_and_if_all_members_are_slow():
    move = [Run(began=20, ended=30, quorum_lost=False, actions=("MoveLeadership",))]
    assert checker.judge(SLOW_LEADER, evidence(runs=move, resumed=25)) == []
    (during_pause,) = checker.judge(SLOW_LEADER, evidence(runs=move, resumed=35))
    (all_slow,) = checker.judge(Incident(Failure.SLOW_DISK, Target.ALL), evidence(runs=move, resumed=25))
    assert "during a pause" in during_pause
    assert "all members" in all_slow


def test_runs_are_read_from_the_controllers_log():
    entries = [
        {"_aws": {"Timestamp": 1_010_000}, "QuorumLost": [0.0]},
        {"_aws": {"Timestamp": 1_012_000}, "RunsCompleted": [1.0]},
        {"message": "decision", "errors": {"a": "timeout", "b": "timeout"}},
        {"message": "decision", "errors": {}, "action": "MoveLeadership"},
        {"_aws": {"Timestamp": 1_015_000}, "QuorumLost": [1.0]},
        {"_aws": {"Timestamp": 1_017_000}, "QuorumLost": [0.0]},
    ]
    assert parse_runs(["START RequestId: 1", *map(json.dumps, entries)], epoch_offset_s=1000) == [
        Run(began=12, ended=15, quorum_lost=True, unread_members=2, actions=("MoveLeadership",)),
        Run(began=15, ended=17, quorum_lost=False),
    ]


@pytest.mark.parametrize(
    ("incident", "has_failed_move", "is_accepted"),
    [(CUT_LINK, True, True), (CUT_LINK, False, False), (SLOW_LEADER, True, False)],
)
def test_only_a_cut_off_member_may_be_replaced_and_only_after_a_failed_move(incident, has_failed_move, is_accepted):
    replaced = evidence(at_fault=["i-2"], replaced=["i-2"], has_failed_move=has_failed_move)
    assert (checker.missing_remedy(incident, replaced) == []) is is_accepted
    assert (checker.judge(incident, replaced) == []) is is_accepted


def test_a_failed_move_excuses_nothing_else():
    failed = evidence(at_fault=["i-2"], has_failed_move=True)
    assert checker.missing_remedy(CUT_LINK, failed) == ["i-2 was not replaced"]
    assert checker.judge(CUT_LINK, replace(failed, replaced=["i-3"])) == ["i-3 was replaced without need"]
    assert checker.judge(CUT_LINK, replace(failed, replaced=["i-2"], leader="i-3")) == ["i-2 was replaced without need"]


def log_of_an_isolated_member(world):
    """Return the controller's log until it has replaced a member that no move can reconnect."""
    entries = []

    def log_decision(_kind, reason, detail, **facts):
        entries.append({"message": "decision", "reason": reason, "detail": detail, **facts})

    world.telemetry.decision = log_decision
    world.telemetry.warning = lambda message, error, _: entries.append({"message": message, "error": str(error)})
    world.etcd.partition(world.endpoint(world.followers()[0]))
    world.live(minutes=6)
    assert any(entry.get("action") == "MarkUnhealthy" for entry in entries)
    return [json.dumps(entry) for entry in entries]


def lose_response_to_write(world, text):
    """Fail the first write of a parameter that contains this text, after its effect."""
    put_parameter = world.store.ssm.put_parameter

    def put_and_fail(**request):
        response = put_parameter(**request)
        if text in request["Value"]:
            world.store.ssm.put_parameter = put_parameter
            raise aws_error("InternalServerError", 500)
        return response

    world.store.ssm.put_parameter = put_and_fail


@pytest.mark.parametrize(
    ("obstruct", "has_failed"),
    [
        pytest.param(lambda _: None, False, id="no failure"),
        pytest.param(lambda world: lose_response_to_write(world, "generation"), False, id="an earlier write"),
        pytest.param(lambda world: lose_response_to_write(world, "MEMBER_CUT_OFF"), True, id="the move's write"),
        pytest.param(lambda world: world.etcd.fail_next("move_leadership"), True, id="etcd refuses"),
        pytest.param(lambda world: world.etcd.fail_next("move_leadership", after_applying=True), True, id="timeout"),
    ],
)
def test_a_failed_move_is_read_from_the_controllers_log(obstruct, has_failed):
    world = formed()
    obstruct(world)
    assert shows_failed_move(log_of_an_isolated_member(world)) is has_failed


def test_a_controller_that_never_tries_the_move_has_no_failed_move(monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.core.rules.leadership.postpone_replacement", lambda *_: None)
    world = formed()
    world.etcd.fail_next("move_leadership")
    lose_response_to_write(world, "generation")
    assert not shows_failed_move(log_of_an_isolated_member(world))


@pytest.mark.parametrize("actions", [["AddMember"], ["MarkUnhealthy", "MoveLeadership"]])
def test_the_failure_of_another_change_or_of_a_move_after_the_replacement_does_not_count(actions):
    decisions = [{"action": action, "reason": ""} for action in actions]
    decisions.append({"reason": "CHANGE_FAILED"})
    log = [json.dumps({"message": "decision", "detail": ""} | decision) for decision in decisions]

    assert not shows_failed_move(log)

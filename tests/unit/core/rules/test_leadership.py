"""When the planner moves the leadership to cure a failure, and what the second check rejects."""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.core.errors import InvariantViolationError
from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId, MemberStatus
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.invariants import check
from etcd_aws_cluster.core.observation.view import FormedCluster, ThisRun, recorded_membership
from etcd_aws_cluster.core.planner import plan
from etcd_aws_cluster.core.rules import leadership
from etcd_aws_cluster.core.rules.actions import Reason
from etcd_aws_cluster.core.rules.publish import desired_record
from etcd_aws_cluster.core.stored.record import MAX_BYTES, ClusterRecord, LeaderMove, Pause
from tests.builders import NOW, POLICY, SAVING, a_member, a_record, a_view, an_instance, decide, iid, ip, mid

GRACE_S = POLICY.unresponsive_grace.total_seconds()
VOTERS = [a_member(n) for n in (1, 2, 3)]
SLOW = {"recent_sync_s": 0.3, "slow_for_s": 180}
REPLACED = "MarkUnhealthy(i-03): UNRESPONSIVE"


def reporting(view, *ns, **facts):
    """Return the view with other facts in the status of these members."""
    endpoints = {POLICY.client_url(ip(n)) for n in ns}
    statuses = (replace(status, **facts) if status.endpoint in endpoints else status for status in view.statuses)
    return replace(view, statuses=tuple(statuses))


def recording(view, **facts):
    return replace(view, stored=replace(view.stored, record=replace(view.stored.record, **facts)))


def moved(view, *ages_s, reason=Reason.MEMBER_CUT_OFF):
    moves = (LeaderMove(at=int(NOW - age_s), reason=reason.name, instance=iid(3)) for age_s in ages_s)
    return recording(view, leader_moves=tuple(moves))


def paused(view):
    return replace(view, stored=replace(view.stored, pause=Pause(until=NOW + 60)))


def slow_leader(instances=None, members=VOTERS):
    view = reporting(a_view(instances, members=members), 1, 2, 3, 4, version="3.6.5", recent_sync_s=0.002)
    return reporting(view, 1, **SLOW)


def cut_off(for_s=GRACE_S, zones="abc"):
    """Return a view in which member 3 knows no leader. Member 1 leads."""
    numbers = range(1, len(zones) + 1)
    members = [a_member(n) for n in numbers]
    view = a_view(
        [replace(an_instance(n), zone=zones[n - 1]) for n in numbers],
        members=members,
        record=a_record(members, unresponsive={3: for_s}),
        desired=len(zones),
    )
    view = reporting(view, *numbers, version="3.6.5")
    return reporting(view, 3, leader_id=None, members=None, symptom=Symptom.NO_LEADER)


def without_room(view):
    spare_bytes = MAX_BYTES - len(view.stored.record.to_json())
    return recording(view, token=view.stored.record.token + "t" * spare_bytes)


@pytest.mark.parametrize(
    ("view", "target"),
    [
        pytest.param(slow_leader(), 3, id="the newest voter"),
        pytest.param(reporting(slow_leader(), 3, **SLOW), 2, id="the only fast voter"),
        pytest.param(reporting(slow_leader(), 1, 2, raft_index=5000), 2, id="the voter that has caught up"),
        pytest.param(moved(slow_leader(), 1800, 600, 30), 3, id="the oldest move no longer counts"),
        pytest.param(reporting(slow_leader(), 1, alarms={EtcdAlarm(mid(1), "NOSPACE")}), 3, id="a full database"),
    ],
)
def test_a_slow_leader_hands_over(view, target):
    assert decide(view).startswith(f"MoveLeadership(101, 10{target}): LEADER_SLOW")


@pytest.mark.parametrize(
    "view",
    [
        pytest.param(reporting(slow_leader(), 1, slow_for_s=120), id="not for long enough"),
        pytest.param(reporting(slow_leader(), 2, 3, recent_sync_s=0.07, slow_for_s=60), id="all are slow"),
        pytest.param(reporting(reporting(slow_leader(), 1, recent_sync_s=0.07), 2, 3, recent_sync_s=0.05), id="close"),
        pytest.param(reporting(slow_leader(), 2, 3, recent_sync_s=None), id="the other disks are unknown"),
        pytest.param(reporting(slow_leader(), 1, raft_index=5000), id="the others are behind"),
        pytest.param(reporting(slow_leader(), 1, version="3.2.32"), id="etcd 3.2"),
        pytest.param(reporting(reporting(slow_leader(), 1, slow_for_s=0), 2, **SLOW), id="a follower is slow"),
        pytest.param(moved(slow_leader(), 29), id="just moved"),
        pytest.param(moved(slow_leader(), 1799, 600, 300), id="the limit is reached"),
        pytest.param(replace(slow_leader(), this_run=ThisRun(transfer_failed=True)), id="this run has failed to"),
        pytest.param(without_room(slow_leader()), id="the record cannot count the move"),
    ],
)
def test_a_slow_disk_changes_nothing(view):
    assert decide(view).startswith("Settled")


@pytest.mark.parametrize(("grace_s", "slow_for_s", "moves"), [(15, 60, False), (15, 61, True), (3600, 121, True)])
def test_whatever_the_grace_period_a_leader_is_slow_after_two_or_three_readings(grace_s, slow_for_s, moves):
    view = reporting(slow_leader(), 1, slow_for_s=slow_for_s)
    policy = Policy(unresponsive_grace=timedelta(seconds=grace_s))

    assert decide(view, policy).startswith("MoveLeadership") == moves


def test_a_slow_leader_avoids_a_successor_that_keeps_restarting():
    starts = tuple(int(NOW) - 100 * number for number in (5, 4, 3, 2, 1))
    view = recording(slow_leader(), starts={iid(3): starts})

    assert decide(view).startswith("MoveLeadership(101, 102")


def test_a_leaving_leader_avoids_a_slow_successor():
    instances = [an_instance(1, "Terminating:Wait"), *map(an_instance, (2, 3, 4))]
    view = reporting(a_view(instances, members=[*VOTERS, a_member(4)]), 4, **SLOW)

    assert decide(view).startswith("MoveLeadership(101, 103): LEADER_LEAVING")


def without_login(view):
    failed = MemberStatus(endpoint=view.statuses[2].endpoint, symptom=Symptom.NO_LEADER, reports_no_leader=True)
    return replace(view, statuses=(*view.statuses[:2], failed))


@pytest.mark.parametrize(
    ("view", "decision"),
    [
        pytest.param(cut_off(GRACE_S - 1), "Wait: GRACE_PERIOD", id="in its grace period"),
        pytest.param(cut_off(), "MoveLeadership(101, 102): MEMBER_CUT_OFF", id="after its grace period"),
        pytest.param(without_login(cut_off()), "MoveLeadership(101, 102)", id="its ID is unknown"),
        pytest.param(cut_off(zones="abcca"), "MoveLeadership(101, 104)", id="another zone is preferred"),
        pytest.param(cut_off(zones="aaa"), "MoveLeadership(101, 102)", id="there is only one zone"),
        pytest.param(moved(cut_off(), 600), "MoveLeadership", id="a move for an earlier failure"),
        pytest.param(moved(cut_off(), 60, reason=Reason.LEADER_SLOW), "MoveLeadership", id="a move for a slow disk"),
        pytest.param(
            replace(cut_off(), this_run=ThisRun(transfer_failed=True)),
            "MoveLeadership",
            id="the record was not written",
        ),
        pytest.param(moved(cut_off(GRACE_S + 29), 29), "Wait: LEADERSHIP_MOVING", id="just moved"),
        pytest.param(moved(cut_off(GRACE_S + 30), 30), REPLACED, id="the move has not helped"),
        pytest.param(moved(cut_off(), -86400), REPLACED, id="a move in the future"),
        pytest.param(
            replace(cut_off(2 * GRACE_S), this_run=ThisRun(transfer_failed=True)),
            REPLACED,
            id="it still cannot be written",
        ),
        pytest.param(moved(cut_off(), 900, 600, 300), REPLACED, id="the limit is reached"),
        pytest.param(reporting(cut_off(), 3, symptom=Symptom.HANGS), REPLACED, id="it hangs"),
        pytest.param(reporting(cut_off(), 1, version="2.3.8"), REPLACED, id="etcd 2"),
        pytest.param(reporting(cut_off(), 2, **SLOW), REPLACED, id="the only other voter is slow"),
        pytest.param(reporting(cut_off(), 1, raft_index=5000), REPLACED, id="the only other voter is behind"),
    ],
)
def test_the_leadership_moves_once_before_a_member_without_a_leader_is_replaced(view, decision):
    assert decide(view).startswith(decision)


def test_the_wait_after_a_move_is_no_longer_than_the_grace_period():
    policy = Policy(unresponsive_grace=timedelta(seconds=10))

    assert decide(moved(cut_off(20), 10), policy).startswith(REPLACED)


def with_fourth(member, state):
    return slow_leader([*map(an_instance, (1, 2, 3)), an_instance(4, state)], [*VOTERS, member])


PROCEDURES = [
    pytest.param(recording(slow_leader(), snapshot_attempt=SAVING), "final snapshot", id="saving"),
    pytest.param(reporting(slow_leader(), 2, alarms={write_fence(SAVING)}), "final snapshot", id="a write fence"),
    pytest.param(reporting(slow_leader(), 2, alarms={EtcdAlarm(MemberId(0), "CORRUPT")}), "differs", id="corruption"),
    pytest.param(with_fourth(a_member(4, learner=True), "InService"), "joining", id="a learner"),
    pytest.param(with_fourth(a_member(4, started=False), "InService"), "joining", id="an unstarted voter"),
]


@pytest.mark.parametrize(
    ("view", "_violation"),
    [*PROCEDURES, pytest.param(with_fourth(a_member(4), "Pending:Proceed"), None, id="a voter before its service")],
)
def test_the_rule_yields_to_other_procedures_wherever_the_planner_lists_it(view, _violation):
    record = view.stored.record
    membership = recorded_membership(view)
    desired = desired_record(view, record, membership)
    cluster = FormedCluster(
        view=view, policy=POLICY, stored_record=record, desired_record=desired, membership=membership
    )

    assert leadership.transfer_from_slow_leader(cluster) is None


@pytest.mark.parametrize("view", [slow_leader(), cut_off()], ids=["slow", "cut off"])
def test_the_leadership_stays_during_a_pause(view):
    assert decide(paused(view)).startswith("Wait: PAUSED")


@pytest.mark.parametrize(
    ("view", "violation"),
    [
        *PROCEDURES,
        pytest.param(paused(slow_leader()), "paused", id="a pause"),
        pytest.param(reporting(slow_leader(), 1, raft_index=5000), "caught up", id="behind"),
        pytest.param(reporting(slow_leader(), 3, **SLOW), "disk is slow", id="slow"),
        pytest.param(moved(slow_leader(), 900, 600, 300), "too often", id="the limit"),
        pytest.param(moved(slow_leader(), 900), "would not count", id="an earlier move is forgotten"),
    ],
)
def test_the_second_check_rejects_a_move(view, violation):
    move = plan(slow_leader(), POLICY).action
    record = replace(view.stored.record, leader_moves=move.record.leader_moves)

    with pytest.raises(InvariantViolationError, match=f"INV-13: .*{violation}"):
        check(view, replace(move, record=record))


def test_the_second_check_rejects_a_move_whose_record_lacks_a_member():
    move = plan(slow_leader(), POLICY).action
    record = replace(move.record, members=move.record.members[1:])

    with pytest.raises(InvariantViolationError, match="INV-7"):
        check(slow_leader(), replace(move, record=record))


def test_the_record_keeps_the_moves_that_count():
    record = plan(moved(slow_leader(), 1800, 600), POLICY).action.record

    assert ClusterRecord.from_json(record.to_json()).leader_moves == (
        LeaderMove(at=int(NOW) - 600, reason="MEMBER_CUT_OFF", instance=iid(3)),
        LeaderMove(at=int(NOW), reason="LEADER_SLOW", instance=iid(1)),
    )

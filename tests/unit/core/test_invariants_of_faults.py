"""The second check of a replacement for failing clients (INV-14), and how the record stores the faults."""

import json
from dataclasses import replace

import pytest

from etcd_aws_cluster.api.symptoms import Fault
from etcd_aws_cluster.core.errors import InvariantViolationError
from etcd_aws_cluster.core.invariants import check
from etcd_aws_cluster.core.rules.actions import MarkUnhealthy, PublishRecord
from etcd_aws_cluster.core.stored.record import MAX_BYTES, ClusterRecord, FaultTimer, Pause, Replacement
from tests.builders import NOW, a_member, a_record, a_view, an_instance, iid, mid

NOTE = Replacement(iid(1), int(NOW))
SIX_HOURS_S = 6 * 3600
EXHAUSTED = {"fault": Fault.NO_CONNECTIONS, "silent": [1], "out_of_reach": frozenset({iid(1)})}


def failing(
    *,
    voters=3,
    fault=Fault.SLOW_DISK,
    lasted_s=300,
    sync_s=0.51,
    other_sync_s=0.063,
    out_of_reach=frozenset(),
    paused_until=0,
    notes=None,
    leader=2,
    **facts,
):
    """Return a view in which member 1 fails its clients."""
    members = [a_member(number) for number in range(1, voters + 1)]
    timer = FaultTimer(fault, since=int(NOW) - lasted_s, confirmed_at=int(NOW))
    record = replace(a_record(members), faults={iid(1): timer}, **(notes or {}))
    view = a_view(members=members, record=record, leader=leader, **facts)
    statuses = [
        replace(status, recent_sync_s=sync_s if status.member_id == mid(1) else other_sync_s)
        for status in view.statuses
    ]
    stored = replace(view.stored, pause=Pause(until=paused_until))
    return replace(view, statuses=tuple(statuses), out_of_reach=out_of_reach, stored=stored)


def check_note(**facts):
    view = failing(**facts)
    check(view, PublishRecord(replace(view.stored.record, fault_replacement=NOTE)))


def check_replacement(*, note=NOTE, **facts):
    check(failing(notes={"fault_replacement": note}, **facts), MarkUnhealthy(iid(1)))


@pytest.mark.parametrize("check_step", [check_note, check_replacement])
@pytest.mark.parametrize(
    ("facts", "violation"),
    [
        ({"lasted_s": 299}, "the member has not failed its clients for five minutes"),
        ({"paused_until": NOW - 299}, "the member has not failed its clients for five minutes"),
        ({"voters": 2}, "the cluster cannot spare a voter"),
        ({"silent": [3]}, "another voter is unhealthy"),
        ({"instances": [an_instance(1), an_instance(2), an_instance(3, "Terminating")]}, "a member is joining or"),
        ({"instances": [*map(an_instance, (1, 2, 3)), an_instance(4, "Pending:Wait")]}, "a member is joining or"),
        ({"leader": 1}, "the slow member may be the leader"),
        ({"other_sync_s": 0.064}, "another voter's disk may be slow too"),
        ({"other_sync_s": None}, "another voter's disk may be slow too"),
        ({"sync_s": 0.5}, "the member's disk is not known to be slow now"),
        ({"sync_s": None}, "the member's disk is not known to be slow now"),
        ({"fault": Fault.NO_CONNECTIONS}, "the member is not known to be out of connections"),
        (EXHAUSTED | {"fault": Fault.MANY_OPEN_FILES}, "the member is not known to be out of connections"),
    ],
)
def test_both_steps_need_a_lasting_fault_and_healthy_voters(check_step, facts, violation):
    check_step()
    check_step(**EXHAUSTED)
    with pytest.raises(InvariantViolationError, match=f"INV-14: {violation}"):
        check_step(**facts)


@pytest.mark.parametrize("facts", [{}, EXHAUSTED])
@pytest.mark.parametrize("note", [None, Replacement(iid(2), int(NOW))])
def test_a_working_voter_is_not_replaced_before_the_record_notes_that(note, facts):
    with pytest.raises(InvariantViolationError, match="INV-14: the record does not note"):
        check_replacement(note=note, **facts)


@pytest.mark.parametrize("key", ["restart_replacement", "fault_replacement"])
def test_another_member_is_replaced_only_six_hours_later(key):
    check_note(notes={key: Replacement(iid(9), int(NOW) - SIX_HOURS_S)})
    with pytest.raises(InvariantViolationError, match="less than six hours ago"):
        check_note(notes={key: Replacement(iid(9), int(NOW) - SIX_HOURS_S + 1)})


def test_a_full_record_drops_the_faults_first_and_keeps_the_limit():
    record = failing(notes={"fault_replacement": NOTE, "starts": {iid(2): (int(NOW),)}}).stored.record
    assert ClusterRecord.from_json(record.to_json()) == record

    padding = "x" * (MAX_BYTES - len(record.to_json()) + 1)
    too_full = replace(record, group_arn=record.group_arn + padding)
    assert ClusterRecord.from_json(too_full.to_json()) == too_full.as_stored() == replace(too_full, faults={})


def test_a_fault_of_a_later_release_is_ignored():
    document = json.loads(failing().stored.record.to_json())
    document["faults"][iid(1)] = {"fault": "something_new"}
    assert not ClusterRecord.from_json(json.dumps(document)).faults

"""The second check of a replacement for restarts (INV-14)."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.core.errors import InvariantViolationError
from etcd_aws_cluster.core.invariants import check
from etcd_aws_cluster.core.rules.actions import MarkUnhealthy, PublishRecord
from etcd_aws_cluster.core.stored.record import Replacement
from tests.builders import NOW, a_member, a_record, a_view, iid

NOTE = Replacement(iid(1), int(NOW))
HOUR_S = 3600


def restarting(*, voters=3, starts=5, note=None, silent=(), others_started_at=NOW - HOUR_S):
    """Return a view in which member 1 has started once a minute."""
    members = [a_member(number) for number in range(1, voters + 1)]
    start_times = tuple(int(NOW) - 60 * minutes for minutes in range(starts, 0, -1))
    record = replace(a_record(members), starts={iid(1): start_times}, restart_replacement=note)
    view = a_view(members=members, record=record, silent=silent, leader=2)
    return replace(view, statuses=tuple(replace(status, started_at=others_started_at) for status in view.statuses))


def check_note(**facts):
    view = restarting(**facts)
    check(view, PublishRecord(replace(view.stored.record, restart_replacement=NOTE)))


def check_replacement(*, note=NOTE, **facts):
    check(restarting(note=note, **facts), MarkUnhealthy(iid(1)))


@pytest.mark.parametrize("check_step", [check_note, check_replacement])
@pytest.mark.parametrize(
    ("facts", "violation"),
    [
        ({"starts": 4}, "the member has not restarted often"),
        ({"voters": 2}, "the cluster cannot spare a voter"),
        ({"silent": [3]}, "another voter is unhealthy"),
        ({"others_started_at": NOW - 100}, "another voter may have restarted too"),
        ({"others_started_at": None}, "another voter may have restarted too"),
    ],
)
def test_both_steps_need_counted_restarts_and_steady_voters(check_step, facts, violation):
    check_step()
    with pytest.raises(InvariantViolationError, match=f"INV-14: {violation}"):
        check_step(**facts)


@pytest.mark.parametrize("note", [None, Replacement(iid(2), int(NOW))])
def test_a_healthy_voter_is_not_replaced_before_the_record_notes_that(note):
    with pytest.raises(InvariantViolationError, match="INV-14: the record does not note"):
        check_replacement(note=note)


def test_another_member_is_replaced_only_six_hours_later():
    check_note(note=Replacement(iid(9), int(NOW) - 6 * HOUR_S))
    with pytest.raises(InvariantViolationError, match="less than six hours ago"):
        check_note(note=Replacement(iid(9), int(NOW) - 6 * HOUR_S + 1))

"""At size 0, no healthy voter leaves before the data is saved or discarded, even if another one never leaves.

Also tests lambda_src/etcd_aws_cluster/core/observation/discard.py.
Also tests lambda_src/etcd_aws_cluster/core/observation/shutdown.py.
"""

from dataclasses import replace

import pytest

from etcd_aws_cluster.api.restore import Phase, RestoreProgress
from etcd_aws_cluster.core.errors import InvariantViolationError
from etcd_aws_cluster.core.invariants import check
from etcd_aws_cluster.core.observation.leaving import is_any_voter_held
from etcd_aws_cluster.core.observation.shutdown import is_shutting_down
from etcd_aws_cluster.core.rules.actions import RemoveMember
from tests.builders import NOW, POLICY, a_member, a_record, a_view, an_instance, decide, mid

WAIT_S = POLICY.replacement_wait.total_seconds()
NEAR_DEADLINE_S = POLICY.longest_hook.total_seconds() - 15 * 60
REMOVES = "RemoveMember(102): INSTANCE_LEAVING"
VOTERS = [a_member(number) for number in (1, 2, 3)]
STANDBY = an_instance(1, "Standby")
BLOCKERS = {
    "i-01 is protected from scale-in": replace(an_instance(1), is_protected=True),
    "i-01 is in the state Standby": STANDBY,
    "i-01 is in the state Terminating:Retained": an_instance(1, "Terminating:Retained"),
    "i-01 is not in the group": None,
}


def at_size_0(first=STANDBY, *, waited_s=WAIT_S, state="Terminating:Wait", ec2="running", retains=True):
    """Return a view in which the instances 2 and 3 are leaving. Without ``first``, instance 1 is detached."""
    leaving = [an_instance(2, state, ec2=ec2), an_instance(3, "Terminating:Wait")]
    record = a_record(VOTERS, leaving={2: waited_s, 3: waited_s})
    if first:
        view = a_view([first, *leaving], desired=0, record=record)
    else:
        view = a_view(leaving, desired=0, record=record, elsewhere={1: "running"})
    return replace(view, group=replace(view.group, retains=retains))


def with_discard(view):
    return replace(view, stored=replace(view.stored, discard_requested_at=NOW - 60, discard_until=NOW + 60))


@pytest.mark.parametrize("blocker", BLOCKERS)
@pytest.mark.parametrize(
    ("waited_s", "outcome"), [(WAIT_S - 1, "Wait: SAVING_DATA"), (WAIT_S, "Refuse: DATA_NOT_SAVED")]
)
def test_the_voters_stay_and_the_decision_names_the_blocker(blocker, waited_s, outcome):
    view = at_size_0(BLOCKERS[blocker], waited_s=waited_s)

    assert decide(view).startswith(f"{outcome} the final snapshot waits until all instances leave, but {blocker}. AWS")
    assert not is_any_voter_held(view, POLICY)


def test_a_single_voter_reports_the_blocker_and_not_that_it_is_the_last_voter():
    members = [a_member(1)]
    instances = [an_instance(1, "Terminating:Wait"), an_instance(2, "Standby")]
    view = a_view(instances, members=members, desired=0, record=a_record(members, leaving={1: WAIT_S}))

    assert decide(view).startswith("Refuse: DATA_NOT_SAVED")


def test_the_voters_stay_without_an_alarm_while_auto_scaling_has_yet_to_scale_in():
    assert decide(at_size_0(an_instance(1))).startswith("Wait: REPLACEMENT_EXPECTED")


@pytest.mark.parametrize(("protected", "outcome"), [({1, 2, 3}, "Refuse: DATA_NOT_SAVED"), ({1, 2}, "Settled")])
def test_protection_is_reported_at_once_if_auto_scaling_has_nothing_to_scale_in(protected, outcome):
    instances = [replace(an_instance(number), is_protected=number in protected) for number in (1, 2, 3)]

    assert decide(a_view(instances, members=VOTERS, desired=0)).startswith(outcome)


def test_standby_is_no_stop_even_if_it_lowers_the_size_to_0():
    view = a_view([STANDBY], members=[a_member(1)], desired=0)

    assert decide(view).startswith("Settled")


@pytest.mark.parametrize(
    "facts",
    [{"ec2": "shutting-down"}, {"state": "ReplacingRootVolume:Wait"}, {"retains": False, "waited_s": NEAR_DEADLINE_S}],
    ids=str,
)
def test_a_voter_leaves_if_its_instance_or_its_root_volume_ends_anyway(facts):
    assert decide(at_size_0(**facts)).startswith(REMOVES)


@pytest.mark.parametrize("blocker", BLOCKERS)
def test_after_a_discard_the_voters_leave_before_it_can_expire(blocker):
    assert decide(with_discard(at_size_0(BLOCKERS[blocker], waited_s=1))).startswith(REMOVES)


def test_after_a_discard_the_voters_still_wait_for_a_shutdown_that_nothing_blocks():
    assert decide(with_discard(at_size_0(an_instance(1), waited_s=1))).startswith("Wait: REPLACEMENT_EXPECTED")


def test_the_second_check_keeps_a_healthy_voter_for_the_final_snapshot():
    with pytest.raises(InvariantViolationError, match="INV-4: a healthy voter would leave before the final snapshot"):
        check(at_size_0(), RemoveMember(mid(2)))


def test_a_discard_that_a_later_restore_overrides_lets_no_voter_leave():
    view = with_discard(at_size_0())
    restore = RestoreProgress(id="1", phase=Phase.SAVING, requested_at=int(NOW))
    view = replace(view, stored=replace(view.stored, record=replace(view.stored.record, restore_progress=restore)))

    with pytest.raises(InvariantViolationError, match="INV-4: a healthy voter would leave before the final snapshot"):
        check(view, RemoveMember(mid(2)))


def test_an_instance_in_the_warm_pool_blocks_the_shutdown_only_if_it_has_a_member():
    leaving = [an_instance(number, "Terminating:Wait") for number in (1, 2)]
    pooled = an_instance(3, "Warmed:Running")

    assert is_shutting_down(a_view([*leaving, pooled], members=VOTERS[:2], desired=0))
    assert not is_shutting_down(a_view([*leaving, pooled], members=VOTERS, desired=0))

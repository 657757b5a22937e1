"""A timeout lets one working voter leave without a replacement, and never a second."""

import math
from dataclasses import replace

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.errors import InvariantViolationError
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.invariants import check
from etcd_aws_cluster.core.observation.leaving import is_any_voter_held
from etcd_aws_cluster.core.planner import plan
from etcd_aws_cluster.core.polling import PollIntervals
from etcd_aws_cluster.core.rules.actions import RemoveMember
from etcd_aws_cluster.core.stored.record import Pause
from tests.builders import NOW, POLICY, a_member, a_record, a_view, an_instance, decide, mid
from tests.fakes.etcd_hosts import FAST_SYNC_S
from tests.support.troubles import refuse_launches
from tests.world import formed

WAIT_S = POLICY.replacement_wait.total_seconds()
NEAR_DEADLINE_S = POLICY.longest_hook.total_seconds() - 15 * 60
REMOVES = "RemoveMember(102): INSTANCE_LEAVING"
REFUSES = "Refuse: NO_REPLACEMENT"
WAITS = "Wait: REPLACEMENT_EXPECTED"


def leaving(*, voters=2, desired=3, waited_s=WAIT_S, state="Terminating:Wait", ec2="running", retains=True):
    """Return a view in which the instance of the follower 2 is leaving."""
    members = [a_member(number) for number in range(1, voters + 1)]
    instances = [an_instance(number) for number in range(1, voters + 1)]
    instances[1] = an_instance(2, state, ec2=ec2)
    view = a_view(instances, members=members, desired=desired, record=a_record(members, leaving={2: waited_s}))
    return replace(view, group=replace(view.group, retains=retains))


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ({"voters": 3}, REMOVES),
        ({"voters": 2}, REFUSES),
        ({"voters": 5, "desired": 5}, REMOVES),
        ({"voters": 4, "desired": 5}, REFUSES),
        ({"voters": 3, "desired": 5}, REFUSES),
        ({"desired": 1, "waited_s": 1}, REMOVES),
        ({"waited_s": WAIT_S - 1}, WAITS),
        ({"state": "Warmed:Pending:Wait"}, REFUSES),
        ({"state": "ReplacingRootVolume:Wait"}, REMOVES),
        ({"ec2": "shutting-down"}, REMOVES),
        ({"ec2": "shutting-down", "waited_s": WAIT_S - 1}, WAITS),
        ({"ec2": "absent"}, REFUSES),
        ({"retains": False, "waited_s": NEAR_DEADLINE_S - 1}, REFUSES),
        ({"retains": False, "waited_s": NEAR_DEADLINE_S}, REMOVES),
        ({"retains": True, "waited_s": NEAR_DEADLINE_S}, REFUSES),
        ({"retains": None, "waited_s": NEAR_DEADLINE_S}, REFUSES),
    ],
    ids=str,
)
def test_a_healthy_voter_leaves_a_cluster_that_is_too_small_only_if_it_ends_anyway(facts, expected):
    view = leaving(**facts)
    assert decide(view).startswith(expected)
    assert is_any_voter_held(view, POLICY) == (expected == REFUSES)


def test_an_attached_group_whose_policy_is_unknown_counts_as_retaining_nothing():
    view = leaving(retains=None, waited_s=NEAR_DEADLINE_S)
    assert decide(view, Policy(group_is_attached=True)).startswith(REMOVES)


def test_an_unresponsive_voter_does_not_count_towards_the_size():
    view = leaving(voters=5, desired=5)
    view = replace(view, statuses=view.statuses[:4], group=replace(view.group, instances=view.group.instances[:4]))
    assert decide(view).startswith(REFUSES)


def test_a_voter_that_is_unresponsive_beyond_its_grace_period_is_not_held():
    view = leaving(voters=4, desired=5)
    view = replace(view, statuses=tuple(status for status in view.statuses if status.member_id != mid(2)))
    assert decide(view).startswith(REMOVES)
    assert not is_any_voter_held(view, POLICY)


def test_a_pause_does_not_move_the_hooks_deadline():
    view = leaving(retains=False, waited_s=NEAR_DEADLINE_S)
    assert decide(replace(view, stored=replace(view.stored, pause=Pause(until=NOW - 1)))).startswith(REMOVES)


@pytest.mark.parametrize("other_waited_s", [1, WAIT_S])
def test_a_voter_at_its_deadline_does_not_wait_behind_another(other_waited_s):
    members = [a_member(number) for number in (1, 2, 3)]
    instances = [an_instance(1), an_instance(2, "Terminating:Wait"), an_instance(3, "Terminating:Wait")]
    view = a_view(instances, desired=5, record=a_record(members, leaving={2: other_waited_s, 3: NEAR_DEADLINE_S}))
    assert decide(replace(view, group=replace(view.group, retains=False))).startswith("RemoveMember(103)")


def test_the_second_check_keeps_a_healthy_voter_of_a_cluster_that_is_too_small():
    with pytest.raises(InvariantViolationError, match="INV-4: a healthy voter would leave"):
        check(leaving(), RemoveMember(mid(2)))


@pytest.mark.parametrize("retains", [True, False])
def test_the_controller_reads_whether_the_group_retains_instances(retains):
    world = formed()
    world.group.retains_abandoned = retains
    assert world.group.read(()).retains is retains


def break_image(world):
    first = len(world.group.instances) + 1
    world.boots |= {f"i-{number:04x}": False for number in range(first, first + 99)}


def mark_all_unhealthy(world):
    for instance_id in world.in_service():
        world.group.mark_unhealthy(instance_id)


@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("fault", [refuse_launches, break_image])
def test_without_replacements_the_cluster_loses_one_voter_and_reports_a_refusal_each_minute(fault, size):
    world = formed(size)
    fault(world)
    mark_all_unhealthy(world)
    world.live(minutes=12)
    for _ in range(15):
        world.live(minutes=1)
        assert len(world.voters()) == size - 1
        assert world.telemetry.gauges[Metric.CHANGES_REFUSED] == 1


def with_held_voters(fault):
    """Return a cluster of five that has lost one voter to the timeout, and one of its followers."""
    world = formed(5)
    fault(world)
    mark_all_unhealthy(world)
    world.live(minutes=12)
    assert len(world.voters()) == 4
    return world, world.followers()[0]


@pytest.mark.parametrize("fault", [refuse_launches, break_image])
def test_a_held_voter_survives_missed_health_checks_and_a_cold_start(fault):
    world, member = with_held_voters(fault)
    for _ in range(3):
        world.etcd.slow_disk(member, math.inf)
        world.run()
        world.cold_start()
        world.run()
        assert world.telemetry.gauges[Metric.CHANGES_REFUSED] == 1
        world.etcd.slow_disk(member, FAST_SYNC_S)
        world.live(minutes=1)
    assert len(world.voters()) == 4


def test_a_run_keeps_observing_a_held_voter_that_stalls_whenever_a_run_begins():
    view = leaving(voters=4, desired=5)
    statuses = tuple(status for status in view.statuses if status.member_id != mid(2))
    view = replace(view, statuses=statuses, leaving_in_grace=frozenset({mid(2)}))
    assert PollIntervals().delay_after(view, POLICY, plan(view, POLICY)) is not None


def test_a_held_voter_that_has_failed_is_removed_after_its_grace_period():
    world, member = with_held_voters(refuse_launches)
    world.stop_for_good(member)
    world.live(minutes=1)
    assert member in world.voters()
    world.live(minutes=3)
    assert member not in world.voters()
    assert len(world.voters()) == 3


def test_at_a_vcpu_quota_all_voters_are_replaced_one_by_one():
    world = formed()
    old_voters = world.voters()
    refuse_launches(world, quota=3)
    mark_all_unhealthy(world)
    for _ in range(30):
        world.live(minutes=1)
        assert len(world.voters()) >= 2
    assert world.is_as_desired()
    assert not world.voters() & old_voters
